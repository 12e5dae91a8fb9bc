package worker

// A warning about a source's settings ends when they change, but the rows that they have spoiled stay wrong. So the task stores
// with each table what its records lose. When a loss ends, it reports a mismatch, which lasts until a repair or a dismissal.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/worker/trial"
)

// These are the values of tableTopic.CustomKey.
const uniqueKey, looseKey = "unique", "loose"

// keyChecksTime limits how long the stream waits for checkKeys.
const keyChecksTime = 2 * time.Second

// losses finds what the topics of a source's tables lack for upserts.
type losses struct {
	task   *task
	db     debezium.Database
	ledger *debezium.Ledger[tableTopic]
	trials *sourceTrials
	keysAt map[string]time.Time // when each table's key was last checked
}

// watchLosses reports the losses that have ended before the source can start a repair.
func (t *task) watchLosses(db debezium.Database, ledger *debezium.Ledger[tableTopic], config connect.Config) *losses {
	l := &losses{task: t, db: db, ledger: ledger, keysAt: map[string]time.Time{}}
	l.trials = &sourceTrials{trial.NewSource(t.options.installed(), config), filterOf(config)}
	for _, table := range ledger.Tables() {
		known, _ := ledger.Get(table)
		l.update(table, &known)
		ledger.Set(table, known)
	}
	return l
}

// update sets known.Losses, and reports those that have ended.
func (l *losses) update(table string, known *tableTopic) {
	current := l.trials.Losses(table, known.Name)
	for _, name := range known.Losses {
		if !slices.Contains(current, name) {
			l.report(table, "the connector's earlier settings "+trial.PastLoss(name))
		}
	}
	known.Losses = current
}

func (l *losses) hasUpserts(table string) bool {
	sinks, err := l.task.askNames(askUpserts, table)
	return err != nil || len(sinks) > 0
}

func (l *losses) report(table, reason string) {
	if l.hasUpserts(table) {
		l.task.reportMismatch(host.Mismatch{Table: table, Reason: reason, Event: fmt.Sprint(l.task.lastMismatch(table)), NeedsUser: true})
	}
}

// checkKeys asks the database whether the keys from message.key.columns are unique.
func (l *losses) checkKeys(ctx context.Context) {
	if l.trials.filter == nil || l.task.transaction.held != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, keyChecksTime)
	defer cancel()
	for _, table := range l.ledger.Tables() {
		if ctx.Err() != nil || !l.trials.filter.HasCustomKey(table) {
			continue
		}
		known, _ := l.ledger.Get(table)
		at, wasChecked := l.keysAt[table]
		isDue := !wasChecked || known.CustomKey != uniqueKey && time.Since(at) > time.Minute
		if !isDue || !l.hasUpserts(table) {
			continue
		}
		found := l.checkKey(ctx, table)
		l.keysAt[table] = time.Now()
		if known.CustomKey == looseKey && found == "" {
			continue
		}
		if known.CustomKey == looseKey && found == uniqueKey {
			l.report(table, "its key was not always unique, so rows may have replaced each other")
		}
		known.CustomKey = found
		l.ledger.Set(table, known)
	}
}

// checkKey returns a value for tableTopic.CustomKey.
func (l *losses) checkKey(ctx context.Context, table string) string {
	reader, err := l.db.OpenChunks(ctx)
	if err == nil {
		defer reader.Close()
		_, err = reader.Read(ctx, table, debezium.Cursor{}, 1)
	}
	switch {
	case err == nil:
		return uniqueKey
	case errors.Is(err, debezium.ErrNoUniqueKey):
		return looseKey
	}
	l.task.logger.Info("cannot check whether a table's key is unique", "table", table, "error", err)
	return ""
}
