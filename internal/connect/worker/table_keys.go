package worker

// Records cannot mend a topic whose keys have got other columns or bytes: compaction keeps the last record of each old key for ever, and
// the two keys of a row can be in different partitions. So the task stops before a table's first record with another key.
//
// The user then deletes the topic. The log may still have changes with the old key, or with further ones, which must not go to the new
// topic. So the restarted task drops the table's changes until it has caught up with the database, and a repair then writes all rows.
//
// Added partitions would also move a row's records, so the task goes on using the partitions that the topic had at first.

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/incremental"
	"github.com/gregorhq/gregor/internal/connect/worker/pipeline"
)

// noKey is keyForm.Fields for records without keys.
const noKey = "no key"

// keyForm is what the keys of a table look like after the transformations. Its fields are zero if they are not known.
type keyForm struct {
	Encoding uint32 `json:"encoding,omitempty"` // a checksum of the key with zeros
	Fields   string `json:"fields,omitempty"`   // their names and logical types
}

// keyStop is a stop at another key.
type keyStop struct {
	Mismatch   int64   `json:"mismatch"`
	TopicID    string  `json:"topic_id"`
	CanCopy    bool    `json:"can_copy"`
	Next       keyForm `json:"next"`
	IsAccepted bool    `json:"accepted,omitempty"` // records with that form may follow the others
}

// formOf returns the form of the key of a record that has been converted once.
func (w *tableTopics) formOf(r connect.Record) keyForm {
	p := w.task.pipeline
	routed, err := p.Route(&r)
	switch {
	case err != nil || routed == nil:
		return keyForm{}
	case routed.Key == nil && debezium.Unwrap(r.Value) != nil: // a deletion may lack its key, and a truncation has none
		return keyForm{Fields: noKey}
	case routed.KeySchema == nil:
		return keyForm{}
	}
	form := keyForm{Fields: "the key " + describeFields(routed.KeySchema)}
	if zeros, err := p.EncodeKey(routed.Topic, routed.KeySchema, debezium.Zero(routed.KeySchema)); err == nil {
		form.Encoding = crc32.ChecksumIEEE(zeros)
	}
	return form
}

func describeFields(key *connect.Schema) string {
	fields := key.Fields
	if key.Type != connect.TypeStruct {
		fields = []connect.Field{{Schema: key}}
	}
	var texts []string
	for _, f := range fields {
		logical := f.Schema.Name[strings.LastIndexByte(f.Schema.Name, '.')+1:]
		texts = append(texts, strings.Join(strings.Fields(f.Name+" "+logical+" "+f.Schema.Parameters[connect.ScaleParameter]), " "))
	}
	slices.Sort(texts)
	return "(" + strings.Join(texts, ", ") + ")"
}

// checkKey returns an error if a record must not follow those that a table's topic has. isCurrent is set if this task has written
// some of them.
func (w *tableTopics) checkKey(ctx context.Context, table string, known tableTopic, form keyForm, isCurrent bool) error {
	hasOtherFields := known.Fields != "" && form.Fields != "" && known.Fields != form.Fields
	hasOtherBytes := known.Encoding != 0 && form.Encoding != 0 && known.Encoding != form.Encoding
	if !hasOtherFields && !hasOtherBytes || known.Stop.IsAccepted && known.Stop.Next == form {
		return nil
	}
	topics, err := w.describe(ctx, map[string]bool{known.Name: true})
	if err != nil {
		return &kafkaError{err}
	}
	now := topics[known.Name]
	if isDeleted := known.ID != "" && now.ID == ""; isDeleted {
		return nil
	}
	if !isCurrent && known.ID != "" {
		lineage, err := w.lineage(ctx, known, now)
		if err != nil || !lineage.Unbroken() && !lineage.FromTrash {
			return err
		}
	}
	reason := fmt.Sprintf("its records had %s, and now have %s", known.Fields, form.Fields)
	if !hasOtherFields {
		if known.Partitions <= 1 && now.Partitions <= 1 && !w.mayCompact(ctx, known.Name) {
			return nil
		}
		reason = "its keys have got other bytes, as they do with another type, default or converter"
	}
	known.Stop = keyStop{TopicID: now.ID, Next: form}
	return w.stopAtKey(ctx, table, known, reason)
}

// stopAtKey stores the stop without the batch, and returns the task's error.
func (w *tableTopics) stopAtKey(ctx context.Context, table string, known tableTopic, reason string) error {
	t, source := w.task, w.task.id.Connector
	failure := repairFailure{Text: "records cannot replace the old keys", Rebuild: true, IsRefusal: true}
	if err := w.readRow(ctx, table); restartsTask(err) {
		return err
	} else if err != nil {
		failure = repairFailure{Text: fmt.Sprintf("%.1000s", err)}
	}
	t.reportMismatch(host.Mismatch{Table: table, Reason: reason, Rebuild: true, Event: fmt.Sprint(t.lastMismatch(table))})
	known.Stop.Mismatch, known.Stop.CanCopy = t.lastMismatch(table), failure.IsRefusal
	t.endRepair(table, known.Stop.Mismatch, &failure)
	w.ledger.Set(table, known)
	t.abort(w.client)
	if _, err := t.commit(ctx, w.client, nil, lastOfEachSource(t.withMismatches(w.ledger.Records())), false); err != nil {
		return err
	}
	restart := diagnose.Command("connector", "restart", source)
	remedy := fmt.Sprintf(`Stop the table's sinks, run "%s", drop their tables, and resume them. Then run "%s", which copies the table again.`,
		diagnose.Command("topic", "delete", known.Name), restart)
	if !known.Stop.CanCopy {
		remedy = fmt.Sprintf(`Keep the topic for now, because the connector could not fill it again: %s. Remove that cause, and run "%s".`,
			failure.Text, restart)
	}
	acceptance := fmt.Sprintf(`run "%s"`, diagnose.Dismissal(source, table).Command)
	if known.Stop.Next.Fields == noKey {
		acceptance = "give the topic cleanup.policy=delete, " + acceptance + ","
	}
	return fmt.Errorf("the table %s cannot continue in the topic %s, because %s. %s If no consumer keeps a copy of the table, "+
		"%s and restart the connector instead", table, known.Name, reason, remedy, acceptance)
}

// readRow reads and encodes a row in the way that a repair would.
func (w *tableTopics) readRow(ctx context.Context, table string) error {
	if w.task.transaction.held != nil { // a snapshot is reading the table
		return nil
	}
	reader, err := w.db.OpenChunks(ctx)
	if err != nil {
		return err
	}
	defer reader.Close()
	ctx, cancel := context.WithTimeout(ctx, keyChecksTime) // the reader may wait for the stream, which stands still
	defer cancel()
	chunk, err := reader.Read(ctx, table, debezium.Cursor{}, 1)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) { // it has got as far as a row, or as a lock
		return nil
	} else if err != nil || len(chunk.Records) == 0 {
		return err
	}
	if err := incremental.FirstRefusal(chunk.Records); err != nil {
		return err
	}
	_, err = w.task.pipeline.ToKafka(&chunk.Records[0].Record) // a registry may reject the new key
	return err
}

// resumeAfterStops looks at what the user has done about each stop at another key.
func (w *tableTopics) resumeAfterStops(ctx context.Context) error {
	for _, table := range w.ledger.Tables() {
		known, _ := w.ledger.Get(table)
		if known.Stop.Mismatch == 0 || known.Stop.IsAccepted {
			continue
		}
		topics, err := w.describe(ctx, map[string]bool{known.Name: true})
		if err != nil {
			return &kafkaError{err}
		}
		isNew := topics[known.Name].ID != known.Stop.TopicID
		switch {
		case known.Stop.Mismatch <= resolvedNumber(w.task.position(resolution(table, "", 0).Source)), isNew && !known.Stop.CanCopy:
			known.Stop.IsAccepted = true
		case w.task.mismatches.unrepaired()[table] == 0: // the old key is back
			known.Stop = keyStop{}
		case isNew:
			w.refilling[debezium.TopicOf(w.config, table)] = true
			w.task.forgetFailure(table)
		}
		w.ledger.Set(table, known)
	}
	return nil
}

// drops reports whether a record belongs to a table that waits for a repair to fill its new topic.
func (w *tableTopics) drops(r *connect.SourceRecord) bool { return w != nil && w.refilling[r.Topic] }

// endRefill lets a table's changes pass again. Only Poll may call it.
func (w *tableTopics) endRefill(table string) {
	if topic := debezium.TopicOf(w.config, table); w.refilling[topic] {
		delete(w.refilling, topic)
		known, _ := w.ledger.Get(table)
		w.ledger.Set(table, tableTopic{Name: known.Name, Checked: true})
	}
}

// place chooses the partitions of a batch's records, if they have keys and belong to tables.
func (w *tableTopics) place(records []*kgo.Record) {
	if w == nil {
		return
	}
	byKey := kgo.StickyKeyPartitioner(nil).ForTopic("")
	for _, r := range records {
		if count := w.partitions[r.Topic]; count > 0 && r.Key != nil && r.Partition == pipeline.AnyPartition {
			r.Partition = int32(byKey.Partition(r, count))
		}
	}
}

// partitionsOf implements verify.Task.Partitions.
func (t *task) partitionsOf(config connect.Config, table, topicID string) int {
	known, _ := debezium.StoredInOther[tableTopic](topicsLedger, config, t.position, table)
	if known.ID != topicID {
		return 0
	}
	return known.Partitions
}
