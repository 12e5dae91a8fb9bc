package deploy

// This file has what an application says about resets, and about state that has been damaged from outside.

import (
	"context"
	"fmt"
	"strings"

	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams/internal/brokers"
)

// ResetAdvice is the remedy of last resort in an error. It promises no more than the input that the topics still have.
func ResetAdvice(applicationID string, flags ...string) string {
	return fmt.Sprintf(`run "gregor streams reset %s" to compute the state again from the input that is left (--dry-run says what is missing)`,
		strings.Join(append([]string{applicationID}, flags...), " "))
}

// checkNoUndo refuses state that "gregor streams undo" has restored only in part.
func (d *deploy) checkNoUndo() error {
	id := d.ApplicationID
	if !d.existing.Has(id + manifest.UndoSuffix) {
		return nil
	}
	problem := fmt.Errorf("streams: topic %s exists, so the undo of a reset is not finished, and the state may not fit the offsets",
		id+manifest.UndoSuffix)
	return brokers.Permanent(streamhook.Advise(problem, `run "gregor streams undo" again, or `+ResetAdvice(id)))

}

// checkRowsKept warns if the changelog of a store without windows has lost records to anything but compaction, or can.
func (d *deploy) checkRowsKept(ctx context.Context, store, topic string, configs map[string]string) error {
	if !strings.Contains(configs["cleanup.policy"], "delete") {
		return nil
	}
	s, err := d.logsOf(ctx, topic)
	if err != nil {
		return fmt.Errorf("streams: topic %s: %w", topic, err)
	}
	var deleted int64
	for _, log := range s.Logs {
		deleted += log.Start
	}
	if deleted > 0 {
		d.Logger.Warn("rows of a store were deleted from its changelog: set the topic's cleanup.policy to compact",
			"remedy", "then "+ResetAdvice(d.ApplicationID), "store", store, "topic", topic, "offsets", deleted)
	} else if configs["retention.ms"] != "-1" {
		d.Logger.Warn("retention can delete the rows of a store: set the topic's cleanup.policy to compact", "topic", topic)
	}
	return nil
}
