package jdbc

// A table that the sink creates after it has written rows to another one lacks those rows. That happens if the copy was dropped, or
// if the connector now names another table or database. So the note of a partition says that its offset has passed rows of a copy, and
// the sink then creates no table for it, unless auto.create=true asks for that. A reset of the offsets ends the note.

import (
	"context"
	"fmt"
)

// checkBeginning returns an error if a policy would create a table for the record with an index in Put's batch, but should not.
func (s *sink) checkBeginning(ctx context.Context, p *policy, index int) error {
	if !p.isWhole || s.host.Notes == nil {
		return nil
	}
	t := parseTable(p.table)
	known, err := s.target(ctx, t)
	if err != nil || len(known.folded) > 0 || !s.offsets.noteOf(s.host.Notes.Origin(index).Partition).IsCopied {
		return err
	}
	delete(s.known, t.String()) // the partition's earlier task may have created it since
	if known, err = s.target(ctx, t); err != nil || len(known.folded) > 0 {
		return err
	}
	return s.partialCopyError(t)
}

func (s *sink) partialCopyError(t table) error {
	return fmt.Errorf("the table %s does not exist, and a new one would lack the rows that the sink has already written; "+
		`to copy them again, run "gregor connector stop %s", "gregor connector offsets %[2]s --reset" and "gregor connector resume %[2]s"; `+
		"to continue without them, set auto.create=true", t, s.config["name"])
}

// noteCopied is for a record that has a row in the table of its policy.
func (s *sink) noteCopied(p *policy, index int) {
	if !p.isWhole || s.host.Notes == nil {
		return
	}
	if partition := s.host.Notes.Origin(index).Partition; partition != s.lastCopied {
		s.lastCopied = partition
		if n := s.offsets.noteOf(partition); !n.IsCopied {
			n.IsCopied = true
			s.offsets.setNote(partition, n)
		}
	}
}

// droppedError is for a table that has vanished under the task.
func (s *sink) droppedError(t table) error {
	remedy := "create it again and restart the task"
	if s.config["auto.create"] == "" && len(s.changeTopics) > 0 {
		return s.partialCopyError(t)
	} else if s.config.Bool("auto.create") {
		remedy = "restart the task to create it again"
	}
	return fmt.Errorf("the table %s was dropped or renamed while the task ran; %s; to get the earlier rows back, "+
		"then %s, or reset the sink's offsets", t, remedy, repairRemedy)
}
