package manage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// erasure erases one key: in each of its encodings, and then in each topic that has its dead letters.
type erasure struct {
	*command.Session
	topic  string
	keys   [][]byte
	exists bool     // otherwise, the topic is only in the trash
	left   []string // phrases for the records that the command should erase, but cannot
	// earlier has the ids of the trash's entries of earlier topics with the name. The cluster discards those that have the key.
	earlier []string
	result  erased
}

// erased sums up the erasures of the cluster. KeyHash and Found are about the named topic.
type erased struct {
	wire.Erased
	OtherKeyHashes []string `json:"other_key_hashes,omitempty"`
	DeadLetters    []string `json:"dead_letters,omitempty"`
	EarlierEntries []string `json:"earlier_entries,omitempty"`
	NotChecked     []string `json:"not_checked,omitempty"`
}

func (e *erasure) run() error {
	r := &e.result
	r.Recorded, r.Done = true, true
	if err := e.eraseInTopic(); err != nil {
		return err
	}
	if r.Recorded {
		e.eraseLetters()
		e.findDiscarded()
	}
	r.Unreached = slices.Concat(e.left, r.Unreached, tablesOfTopic(e.Session, e.topic), queriesOfTopic(e.Session, e.topic))
	shown := *r // the Done of the result is only about the erasures that the command has started
	shown.Done = r.Done && e.gap() == ""
	return errors.Join(e.Print(shown, e.write), cmp.Or(unfinishedErasure(r.Erased), e.incomplete()))
}

func (e *erasure) eraseInTopic() error {
	r := &e.result
	for i, key := range e.keys {
		state, err := e.erase(topicKey{e.topic, key})
		if i == 0 {
			r.KeyHash = state.KeyHash
		} else if state.KeyHash != "" {
			r.OtherKeyHashes = append(r.OtherKeyHashes, state.KeyHash)
		}
		r.Found = slices.Compact(slices.Sorted(slices.Values(append(r.Found, state.Found...))))
		if err != nil || !r.Recorded || !e.exists { // the first erasure discards all that the trash has
			return err
		}
	}
	return nil
}

// eraseLetters searches again, because records can become dead letters until their erasure is recorded.
func (e *erasure) eraseLetters() {
	r := &e.result
	letters := findDeadLetters(e.Session, e.topic, e.keys)
	r.NotChecked = letters.unchecked
	e.left = append(e.left, letters.shared...)
	for _, letter := range letters.erasable {
		if _, err := e.erase(letter); err != nil {
			e.left = addPhrases(e.left, []string{"dead letters: " + err.Error()})
		} else if r.Recorded && !slices.Contains(r.DeadLetters, letter.topic) {
			r.DeadLetters = append(r.DeadLetters, letter.topic)
		}
	}
}

// findDiscarded finds the entries of earlier topics that have had the key.
func (e *erasure) findDiscarded() {
	if e.earlier == nil {
		return
	}
	ctx, cancel := context.WithTimeout(e.Ctx, e.Flags.Timeout)
	defer cancel()
	r := &e.result
	trash, err := e.Admin.Trash.List(ctx, wire.TrashQuery{})
	if err != nil {
		r.NotChecked = append(r.NotChecked, "the trash's entries of earlier topics: "+admin.Reason(err))
	}
	for _, entry := range trash.Entries {
		if strings.HasSuffix(entry.Gone, " was erased") && slices.Contains(e.earlier, entry.ID) {
			r.EarlierEntries = append(r.EarlierEntries, entry.ID)
		}
	}
}

// erase waits for one erasure, and adds its state to the result.
func (e *erasure) erase(k topicKey) (wire.Erased, error) {
	bar := command.NewBar(e.Cmd.ErrOrStderr())
	state, err := e.Admin.Erase(e.Ctx, k.topic, k.key, func(state wire.Erased) { bar.Say("waiting for: " + waitingFor(state)) })
	if bar.End(); err != nil && e.Ctx.Err() == nil {
		return state, fmt.Errorf("erase from topic %s: %w", k.topic, err)
	}
	r := &e.result
	r.Recorded = r.Recorded && state.Recorded
	r.Done = r.Done && state.Done
	r.First = r.First || state.First
	r.Working = r.Working || state.Working
	r.TombstonesUntil = max(r.TombstonesUntil, state.TombstonesUntil)
	r.Waiting = addPhrases(r.Waiting, state.Waiting)
	r.Unreached = addPhrases(r.Unreached, state.Unreached)
	return state, nil
}

func addPhrases(all, more []string) []string {
	return append(all, slices.DeleteFunc(more, func(phrase string) bool { return slices.Contains(all, phrase) })...)
}

func waitingFor(state wire.Erased) string {
	return cmp.Or(strings.Join(state.Waiting, "; "), "the reports of the nodes")
}

// unfinishedErasure returns nil if the erasure is done.
func unfinishedErasure(state wire.Erased) error {
	switch {
	case state.Done:
		return nil
	case state.Recorded:
		return fmt.Errorf(`the erasure is not done, and continues by itself (see "gregor status"); waiting for: %s`, waitingFor(state))
	}
	return fmt.Errorf("the cluster has not confirmed the erasure, but may have written its tombstone, so run the command again; "+
		"waiting for: %s", waitingFor(state))
}

// gap says why records of the key may be left, or why the bucket may have copies that the erasure has not named. It is "" otherwise.
func (e *erasure) gap() string {
	isUnchecked := func(phrase string) bool { return strings.HasPrefix(phrase, wire.UncheckedCopy) }
	switch {
	case e.left != nil:
		return "the key may have records that were not reached"
	case e.result.NotChecked != nil:
		return "the key may have records in places that were not checked"
	case slices.ContainsFunc(e.result.Unreached, isUnchecked):
		return "the bucket could not be searched for other copies"
	}
	return ""
}

// incomplete returns an error if there is a gap that the user has not accepted.
func (e *erasure) incomplete() error {
	problem := e.gap()
	if problem == "" || allowsUnchecked(e.Session) {
		return nil
	}
	return command.ExitError{Status: command.StatusUnchecked, Err: errors.New(problem + "; --" + allowUncheckedFlag + " accepts that")}
}

func (e *erasure) write(w *strings.Builder) error {
	r := e.result
	switch {
	case !r.Recorded, !e.exists && !r.Done:
		return nil
	case e.exists:
		writeErased(w, e.topic, r)
	default:
		fmt.Fprintf(w, "discarded the trash's entries of topic %s\n", e.topic)
	}
	for _, topic := range r.DeadLetters {
		if r.Done {
			fmt.Fprintf(w, "erased its dead letters from topic %s\n", topic)
		} else {
			fmt.Fprintf(w, "its dead letters in topic %s are hidden, but not yet erased everywhere\n", topic)
		}
	}
	for _, phrase := range r.Unreached {
		fmt.Fprintf(w, "not reached: %s\n", command.Cell(phrase))
	}
	for _, phrase := range r.NotChecked {
		fmt.Fprintf(w, "not checked: %s\n", command.Cell(phrase))
	}
	fmt.Fprintln(w, "not checked: sinks, other topics, consumers and disk snapshots")
	return nil
}

func writeErased(w *strings.Builder, topic string, r erased) {
	where := fmt.Sprintf("topic %s, partition %s", topic, command.Cell(r.Found))
	switch {
	case len(r.Found) == 0 && r.EarlierEntries != nil:
		fmt.Fprintf(w, "the current topic %s has no records with the key\n", topic)
	case len(r.Found) == 0:
		fmt.Fprintf(w, "the key was not found in topic %s\n", topic)
		fmt.Fprintln(w, "keys are compared byte by byte: a binary key needs --key-base64 or --key-schema")
	case r.Done:
		fmt.Fprintf(w, "erased the key from %s\n", where)
	default:
		fmt.Fprintf(w, "the key's records in %s, are hidden, but not yet erased everywhere\n", where)
	}
	for _, id := range r.EarlierEntries {
		fmt.Fprintf(w, "an earlier topic %s had the key, so the trash has discarded its entry %s\n", topic, id)
	}
	if r.TombstonesUntil != 0 {
		fmt.Fprintf(w, "a tombstone holds the key until %s\n", time.UnixMilli(r.TombstonesUntil).UTC().Format(time.RFC3339))
	}
	fmt.Fprintf(w, "the key's hash for the audit log is %s\n", command.Cell(r.KeyHash))
	for _, hash := range r.OtherKeyHashes {
		fmt.Fprintf(w, "in another version of its schema, the hash is %s\n", command.Cell(hash))
	}
}
