package streamsreset

// An undo puts the topics and the offsets back as the journal has them. It is several requests, too, and until the last one
// the two do not belong together. The order is:
//
//  1. Restore the journal, under a name of its own. While that topic exists, a Go application refuses to start.
//  2. Check that the trash has all topics. If not, delete the journal again.
//  3. Restore the topics, in place of any that the application has made since, and delete those that it has added.
//  4. Give the manifest the new ids of the topics. An instance sees from them that its state directory is of no use.
//  5. Commit the offsets with their metadata.
//  6. Discard the journal and its entry, so that the same command cannot take the application back a second time.
//
// Each step is safe to repeat.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

// Undone is the result of an undo.
type Undone struct {
	Application string   `json:"application"`
	Restored    []string `json:"restored"`
	Deleted     []string `json:"deleted"` // the topics that the application has added since the reset
	Offsets     int      `json:"offsets"`
	Warnings    []string `json:"warnings"`
}

// undo is one run of Client.Undo.
type undo struct {
	*Client
	id      string
	topic   string // of the restored journal
	survey  *survey
	current []Topic // the topics that look internal now
	journal *journal
	result  *Undone
}

// CheckUndo returns the internal topics that the application has now, which an undo replaces. It fails if the application
// is running, or if the trash does not have the reset. It changes nothing.
func (c *Client) CheckUndo(ctx context.Context, application, id string) ([]string, error) {
	u, err := c.newUndo(ctx, application, id)
	if err != nil {
		return nil, err
	}
	return (&Plan{Topics: u.current}).Names(Delete), nil
}

// Undo takes an application back to before a reset, whose id is Plan.Undo. It discards the state made since then.
func (c *Client) Undo(ctx context.Context, application, id string) (*Undone, error) {
	u, err := c.newUndo(ctx, application, id)
	if err != nil {
		return nil, err
	}
	// These errors do not wrap their cause, so that the advice survives callers that reword a timeout.
	const unfinished = "the undo is not finished: %v; run it again before you start the application"
	if u.journal == nil {
		if err := u.begin(ctx); err != nil {
			if u.discardJournal(ctx) != nil {
				return nil, fmt.Errorf(unfinished, err)
			}
			return nil, fmt.Errorf("nothing was changed: %w", err)
		}
	}
	for _, step := range []func(context.Context) error{u.restoreTopics, u.restoreOffsets, u.end} {
		if err := step(ctx); err != nil {
			return nil, fmt.Errorf(unfinished, err)
		}
	}
	return u.result, nil
}

func (c *Client) newUndo(ctx context.Context, application, id string) (*undo, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	// The manifest is replaced, so it need not be readable.
	s, err := c.survey(ctx, Request{Application: application, Delete: []string{application + manifestSuffix}})
	if err != nil {
		return nil, err
	}
	if err := checkStopped(s.app.group); err != nil {
		return nil, err
	}
	u := &undo{Client: c, id: id, topic: application + undoSuffix, survey: s, current: s.judgeAll(ctx),
		result: &Undone{Application: application, Restored: []string{}, Deleted: []string{}, Warnings: []string{}}}
	if _, exists := s.topics[u.topic]; exists {
		j, err := c.readJournal(ctx, u.topic)
		switch {
		case err != nil:
			return nil, err
		case j != nil && j.Undo == id:
			u.journal = j
			return u, nil
		case j != nil && j.Undo != "":
			return nil, fmt.Errorf(`the undo of another reset is not finished: run "%s" first`,
				diagnose.Command("streams", "undo", application, j.Undo))
		}
	}
	trash, err := c.admin.Trash.List(ctx, wire.TrashQuery{Topics: []string{application + journalSuffix}})
	if err != nil {
		return nil, err
	}
	if known := entriesOf(trash, application+journalSuffix); !slices.Contains(known, id) {
		text := fmt.Sprintf("the trash has no reset %q of application %q: it is undone already, or has expired", id, application)
		if len(known) > 0 {
			text += "; it has " + strings.Join(known, ", ") + ", the newest first"
		}
		return nil, errors.New(text)
	}
	return u, nil
}

// begin restores the journal, and marks it once nothing is known to stand in the way.
func (u *undo) begin(ctx context.Context) error {
	if _, err := u.restore(ctx, wire.TrashCommand{ID: u.id, As: u.topic}); err != nil {
		return err
	}
	if _, err := u.awaitTopic(ctx, u.topic); err != nil {
		return err
	}
	j, err := u.readJournal(ctx, u.topic)
	if err != nil {
		return err
	}
	if j == nil || !j.Final {
		return fmt.Errorf("reset %s cannot be undone: it was not finished, or the trash did not keep its topics", u.id)
	}
	for _, t := range u.current {
		if _, needed := j.topic(t.Name); needed && t.protected {
			return fmt.Errorf("cannot replace topic %s: %s", t.Name, t.Reason)
		}
	}
	for _, t := range j.Topics {
		if t.Entry == "" {
			continue
		}
		trial := t.restoreCommand()
		trial.DryRun = true
		if _, err := u.restore(ctx, trial); err != nil {
			return fmt.Errorf("cannot restore topic %s: %w", t.Name, err)
		}
	}
	j.Undo, u.journal = u.id, j
	return u.write(ctx, u.topic, jsonRecord(journalKey, j))
}

// restoreCommand repeats the topic's retention, because the trash otherwise refuses records that are older than that.
func (t savedTopic) restoreCommand() wire.TrashCommand {
	command := wire.TrashCommand{ID: t.Entry}
	if retention := t.Configs["retention.ms"]; retention != nil {
		command.Set = map[string]string{"retention.ms": *retention}
	}
	return command
}

// restore restores an entry in place of the topic that has its name.
func (u *undo) restore(ctx context.Context, command wire.TrashCommand) (wire.TrashRestore, error) {
	if _, err := u.lastRestore(ctx, command.ID); err != nil {
		return wire.TrashRestore{}, err
	}
	command.Replace = true
	return u.admin.Trash.Restore(ctx, command, u.timeout, func(wire.TrashRestore) {})
}

// lastRestore returns the outcome of an entry's last restore, if it had one. The cluster goes on with a restore whose
// client was cut off, so this waits for that.
func (u *undo) lastRestore(ctx context.Context, entry string) (wire.TrashRestore, error) {
	for lastProgress := time.Now(); ; time.Sleep(pollInterval) {
		trash, err := u.admin.Trash.List(ctx, wire.TrashQuery{ID: entry})
		if err != nil || len(trash.Entries) == 0 || trash.Entries[0].Restore == nil {
			return wire.TrashRestore{}, err
		}
		switch r := *trash.Entries[0].Restore; {
		case r.Stage != wire.RestoreRunning:
			return r, nil
		case r.Problem == "":
			lastProgress = time.Now()
		case time.Since(lastProgress) > u.timeout:
			return r, fmt.Errorf("the restore of topic %s waits: %s", r.Topic, r.Problem)
		}
	}
}

func (u *undo) restoreTopics(ctx context.Context) error {
	newIDs := map[int64]int64{}
	for _, t := range u.journal.Topics {
		id, err := u.restoreTopic(ctx, t)
		if err != nil {
			return fmt.Errorf("restore topic %s: %w", t.Name, err)
		}
		newIDs[shortID(t.ID)] = shortID(id)
		u.result.Restored = append(u.result.Restored, t.Name)
	}
	for _, t := range u.current { // the manifest comes last, because it is the evidence for the others
		_, restored := u.journal.topic(t.Name)
		if t.Action != Delete || restored || slices.Contains(u.journal.Kept, t.Name) {
			continue
		}
		if err := u.deleteTopic(ctx, t.Name); err != nil {
			return err
		}
		u.result.Deleted = append(u.result.Deleted, t.Name)
	}
	for _, t := range u.journal.Topics {
		if t.Kind != streamsapp.Manifest && t.Kind != streamsapp.Positions {
			continue
		}
		if err := u.renumber(ctx, t.Name, newIDs); err != nil {
			return err
		}
	}
	return nil
}

// restoreTopic brings a topic back, and returns its new id.
func (u *undo) restoreTopic(ctx context.Context, t savedTopic) (id string, err error) {
	if t.Entry == "" {
		if err := u.deleteTopic(ctx, t.Name); err != nil {
			return "", err
		}
		creating, cancel := context.WithTimeout(ctx, u.timeout)
		defer cancel()
		created, err := u.admin.CreateTopic(creating, admin.NewTopic{Name: t.Name, Partitions: t.Partitions, Replication: t.Replication,
			Configs: t.Configs})
		return created.ID, err
	}
	last, err := u.lastRestore(ctx, t.Entry)
	if err != nil {
		return "", err
	}
	if last.Stage == wire.RestoreDone && last.Topic == t.Name { // spares a second copy, which could push other entries out
		if id, length, err := u.measure(ctx, t.Name); err == nil && length == t.Length {
			return id, nil
		}
	}
	if _, err := u.restore(ctx, t.restoreCommand()); err != nil {
		return "", err
	}
	return u.awaitTopic(ctx, t.Name)
}

// awaitTopic returns the id of a topic that has just been restored. The node that answers may be behind.
func (u *undo) awaitTopic(ctx context.Context, name string) (string, error) {
	for deadline := time.Now().Add(u.timeout); ; time.Sleep(pollInterval) {
		id, _, err := u.measure(ctx, name)
		if err == nil && id == u.survey.topics[name].ID {
			err = errors.New("a node still has the topic that it replaces")
		}
		if err == nil || ctx.Err() != nil || time.Now().After(deadline) {
			return id, err
		}
	}
}

// measure returns a topic's id, and the sum of its end offsets.
func (u *undo) measure(ctx context.Context, name string) (id string, length int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, u.timeout)
	defer cancel()
	found, err := u.admin.FreshTopics(ctx, name)
	if err != nil {
		return "", 0, err
	}
	logs, err := u.logsOf(ctx, map[string]admin.Topic{name: found[0]}, name)
	for _, log := range logs { // any order
		length += log.End
	}
	return found[0].ID, length, err
}

// restoreOffsets gives the group the commits of the journal, and no others.
func (u *undo) restoreOffsets(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, u.timeout)
	defer cancel()
	group := u.result.Application
	wanted := maps.Clone(u.journal.commits)
	for _, in := range u.journal.Inputs {
		if u.survey.topics[in.Topic].ID != in.ID {
			maps.DeleteFunc(wanted, func(p admin.TopicPartition, _ admin.Commit) bool { return p.Topic == in.Topic })
			u.result.Warnings = append(u.result.Warnings,
				fmt.Sprintf("topic %s was deleted after the reset, so it does not get its offsets back", in.Topic))
		}
	}
	now, err := u.commits(ctx, group)
	if err != nil {
		return err
	}
	gained := map[string]bool{}
	for p := range now { // any order
		if _, had := wanted[p]; !had {
			gained[p.Topic] = true
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(gained)) { // no request deletes the offset of a single partition
		if err := u.admin.Groups.DeleteGroupOffsets(ctx, group, topic); err != nil && !errors.Is(err, admin.ErrNotFound) {
			return err
		}
	}
	if u.result.Offsets = len(wanted); len(wanted) == 0 {
		return nil
	}
	for {
		err := u.admin.Groups.Commit(ctx, group, wanted)
		if !kerr.IsRetriable(err) || ctx.Err() != nil { // the coordinator may not know a new topic yet
			return err
		}
		time.Sleep(pollInterval)
	}
}

func (u *undo) end(ctx context.Context) error {
	if _, err := u.admin.Trash.Empty(ctx, u.id, false); err != nil && !errors.Is(err, admin.ErrNotFound) {
		return err
	}
	if _, cutOff := u.survey.topics[u.result.Application+journalSuffix]; cutOff { // a later reset, which this undo has overruled
		if err := u.deleteTopic(ctx, u.result.Application+journalSuffix); err != nil {
			return err
		}
	}
	return u.discardJournal(ctx)
}

func (u *undo) discardJournal(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, u.timeout)
	defer cancel()
	err := u.admin.DeleteTopicPermanently(ctx, u.topic)
	if isDenied(err) { // that answer does not say whether the topic exists
		if _, missing := u.admin.FreshTopics(ctx, u.topic); isNotFound(missing) {
			return nil
		}
	}
	if isNotFound(err) {
		return nil
	}
	return err
}
