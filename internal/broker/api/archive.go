package api

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func refusedOutcome(err error) wire.Outcome { return wire.Outcome{Error: err.Error()} }

func (a *API) controlBackup(_ commandRequest, c wire.BackupCommand, done func(wire.Outcome, effect)) {
	onlyWaits := c.Action == wire.BackUpNow
	previews := c.Action == wire.AdoptBucket || c.Action == wire.ForgetBucket
	if c.DryRun && !previews && !onlyWaits {
		done(refusedOutcome(errNoDryRun(string(c.Action))), unchanged)
		return
	}
	a.Archive.Command(c, func(o wire.Outcome) {
		nothingToDo := previews && !o.Again && len(o.Messages) == 0
		if c.DryRun || onlyWaits || nothingToDo {
			done(o, unchanged)
			return
		}
		done(o, effectOf(o))
	})
}

func backupEntry(c wire.BackupCommand, _ wire.Outcome) map[string]any {
	if c.Action == wire.AdoptBucket {
		return map[string]any{"Backup": c.Action, "Discard": c.Discard}
	}
	return map[string]any{"Backup": AuditText(string(c.Action)), "RetentionMs": c.RetentionMs, "IntervalMs": c.IntervalMs}
}

func (a *API) importBatches(r commandRequest, in wire.Import, done func(wire.Outcome, effect)) {
	commandTags(r.body).Each(func(tag uint32, data []byte) {
		if tag == wire.ImportDataTag {
			in.Batches = data
		}
	})
	batches, err := replica.CheckedBatches(in.Batches)
	end, did := in.From, unchanged
	if len(batches) > 0 {
		end = batches[len(batches)-1].LastOffset() + 1
		did = changed
	}
	p, missing := a.partition(in.Topic, in.Partition)
	switch {
	case missing != kafka.None:
		err = missing
	case p.TopicID.String() != in.TopicID:
		err = kafka.UnknownTopicID
	case p.Settings().Link != "":
		err = p.Settings().Closed
	case err == nil:
		err = p.Import(-1, in.From, batches)
	}
	if err != nil {
		passing := []kafka.ErrorCode{kafka.NotLeaderOrFollower, kafka.UnknownTopicOrPartition, kafka.UnknownTopicID, kafka.KafkaStorageError}
		done(wire.Outcome{Error: err.Error(), Again: slices.Contains(passing, kafka.AsErrorCode(err))}, unchanged)
		return
	}
	a.awaitImport(p, end, 0, func(o wire.Outcome) { done(o, did) })
}

func (a *API) awaitImport(p *replica.Partition, end int64, waited time.Duration, done func(wire.Outcome)) {
	switch pause := time.Millisecond + waited/8; {
	case p.HighWatermark() >= end:
		done(wire.Outcome{})
	case waited > 3*time.Second:
		done(wire.Outcome{Error: "the other replicas do not confirm the records", Again: true})
	default:
		a.timers.After(pause, func() { a.awaitImport(p, end, waited+pause, done) })
	}
}

func importEntry(in wire.Import, _ wire.Outcome) map[string]any {
	return map[string]any{"Import": true, "Topic": in.Topic, "Partition": in.Partition, "Offset": in.From}
}
