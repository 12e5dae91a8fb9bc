package console

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func (c *call) trash() (Trash, error) {
	brokers, err := c.connect()
	if err != nil {
		return Trash{}, err
	}
	list, err := brokers.Trash.List(c.ctx, wire.TrashQuery{})
	return Trash{RetentionSeconds: float64(list.RetentionMs) / 1000, Items: convert(list.Entries, trashEntryOf)}, trashError(err)
}

func trashEntryOf(e *wire.TrashEntry) TrashEntry {
	entry := TrashEntry{ID: e.ID, Topic: e.Topic, Cause: string(e.Cause), User: strings.TrimPrefix(e.User, userPrefix), At: time.UnixMilli(e.At).UTC(),
		Until: time.UnixMilli(e.Until).UTC(), Records: e.Records, Size: e.Bytes, Gone: e.Gone != "", Partial: len(e.Lacking) > 0,
		Note: admin.TrashNote(*e)}
	if r := e.Restore; r != nil {
		entry.Restore = &TrashProgress{r.Topic, string(r.Stage), r.CopiedBytes, r.Bytes, notesOf(r.Notes)}
	}
	return entry
}

// withoutFlags replaces the flags of "gregor trash restore" in the cluster's messages with the options of the dialog.
var withoutFlags = strings.NewReplacer(
	"add --set retention.ms=-1", `choose "Keep its records for ever"`,
	"with --as NAME --set retention.ms=-1", `under another name, with "Keep its records for ever"`,
	"add --partial to restore what is left", `choose "Restore the partitions that are left"`,
	" with --as", "",
).Replace

func notesOf(notes []string) []string {
	return convert(notes, func(note *string) string { return withoutFlags(*note) })
}

// trashError gives the cluster's refusals their codes.
func trashError(err error) error {
	switch {
	case errors.Is(err, admin.ErrNoTrash):
		return &Error{Status: http.StatusNotImplemented, Code: "unsupported", Message: err.Error()}
	case errors.Is(err, admin.ErrNotFound):
		return &Error{Status: http.StatusNotFound, Code: "not_found", Message: diagnose.Clip(err.Error(), maxMessage)}
	case errors.Is(err, admin.ErrExists):
		e := conflict("topic_exists", "choose another name, or replace that topic", "%v", err)
		e.Field = "as"
		return e
	case errors.As(err, new(admin.RefusedError)):
		return conflict("refused", "", "%s", diagnose.Clip(withoutFlags(err.Error()), maxMessage))
	}
	return err
}

// trashKeeper returns the client of a user who may change the trash.
func (c *call) trashKeeper() (*admin.Client, error) {
	if err := c.needCluster(auth.Alter); err != nil {
		return nil, err
	}
	return c.connect()
}

func (c *call) restoreEntry(r *TrashRestore) (Change, error) {
	brokers, err := c.trashKeeper()
	if err != nil {
		return Change{}, err
	}
	request := wire.TrashCommand{ID: c.r.PathValue("entry"), As: r.As, Replace: r.Replace, Partial: r.Partial, DryRun: true}
	if err := c.checkRenaming(brokers, request); err != nil {
		return Change{}, err
	}
	if r.KeepForever {
		request.Set = map[string]string{"retention.ms": "-1"}
	}
	planned, err := brokers.Trash.StartRestore(c.ctx, request, timeout/3)
	if err != nil {
		return Change{}, trashError(err)
	}
	result := c.change(r.command(request.ID), "%s of records become the topic %s, with their offsets. Clients see it when it is complete.",
		bytesize.Format(planned.Bytes), planned.Topic)
	result.Warnings = append(result.Warnings, notesOf(planned.Notes)...)
	if r.Replace {
		result.disclose(surveyor(brokers).Replacement(c.ctx, request.ID, planned))
	}
	if request.DryRun = c.dryRun; !c.dryRun {
		_, err = brokers.Trash.StartRestore(c.ctx, request, timeout/3)
	}
	return result, trashError(err)
}

// checkRenaming refuses to give masked records another name, because masks follow names.
func (c *call) checkRenaming(brokers *admin.Client, request wire.TrashCommand) error {
	if request.As == "" {
		return nil
	}
	list, err := brokers.Trash.List(c.ctx, wire.TrashQuery{})
	for _, e := range list.Entries {
		isRequested := e.ID == request.ID || e.Topic == request.ID
		if !isRequested || e.Topic == request.As {
			continue
		}
		if err := c.refuseMasked(e.Topic, "keep its name, or ask an administrator for the role unmasked"); err != nil {
			return err
		}
	}
	return trashError(err)
}

func (r *TrashRestore) command(id string) string {
	words := []string{"trash", "restore", id}
	if r.As != "" {
		words = append(words, "--as", r.As)
	}
	if r.Replace {
		words = append(words, "--replace")
	}
	if r.Partial {
		words = append(words, "--partial")
	}
	if r.KeepForever {
		words = append(words, "--set", "retention.ms=-1")
	}
	return diagnose.Command(words...)
}

// emptyTrash discards the entry in the request's path, or all entries.
func (c *call) emptyTrash() (Change, error) {
	brokers, err := c.trashKeeper()
	if err != nil {
		return Change{}, err
	}
	id, words := c.r.PathValue("entry"), []string{"trash", "empty"}
	if id != "" {
		words = append(words, id)
	}
	report, err := surveyor(brokers).Emptying(c.ctx, id)
	if err != nil {
		return Change{}, trashError(err)
	}
	emptied, err := brokers.Trash.Empty(c.ctx, id, c.dryRun)
	n := len(emptied)
	result := c.change(diagnose.Command(words...), "%s %s discarded.", diagnose.Number(n), diagnose.Verb(n, "entry is", "entries are"))
	result.disclose(report)
	return result, trashError(err)
}
