package api

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// controlBackup answers an AlterReplicaLogDirs request that holds a wire.BackupCommand.
func (a *API) controlBackup(r *request, command wire.BackupCommand) {
	a.Archive.Command(command, func(outcome wire.Outcome) { r.replyTagged(wire.BackupTag, outcome) })
}

func (r *request) replyTagged(tag uint32, outcome any) {
	resp := kmsg.NewPtrAlterReplicaLogDirsResponse()
	wire.SetTag(&resp.UnknownTags, tag, outcome)
	r.reply(resp)
}

// importBatches answers an AlterReplicaLogDirs request that holds a wire.Import.
func (a *API) importBatches(r *request, in wire.Import) {
	r.body.(*kmsg.AlterReplicaLogDirsRequest).UnknownTags.Each(func(tag uint32, data []byte) {
		if tag == wire.ImportDataTag {
			in.Batches = data
		}
	})
	batches, err := replica.CheckedBatches(in.Batches)
	end := in.From
	if len(batches) > 0 {
		end = batches[len(batches)-1].LastOffset() + 1
	}
	p, missing := r.partition(auth.Write, in.Topic, in.Partition)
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
		r.replyTagged(wire.ImportTag, wire.Outcome{Error: err.Error(), Again: slices.Contains(passing, kafka.AsErrorCode(err))})
		return
	}
	a.awaitImport(r, p, end, 0)
}

func (a *API) awaitImport(r *request, p *replica.Partition, end int64, waited time.Duration) {
	switch pause := time.Millisecond + waited/8; {
	case p.HighWatermark() >= end:
		r.replyTagged(wire.ImportTag, wire.Outcome{})
	case waited > 3*time.Second:
		r.replyTagged(wire.ImportTag, wire.Outcome{Error: "the other replicas do not confirm the records", Again: true})
	default:
		a.timers.After(pause, func() { a.awaitImport(r, p, end, waited+pause) })
	}
}

// auditedBackup is like auditedRepair, for a wire.BackupCommand. Of a restore, the creation of the topic is logged.
func auditedBackup(req *kmsg.AlterReplicaLogDirsRequest, response kmsg.Response) (change any, changed, ok bool) {
	var command wire.BackupCommand
	var outcome wire.Outcome
	if !wire.Tag(&req.UnknownTags, wire.BackupTag, &command) {
		return nil, false, wire.Tag(&req.UnknownTags, wire.ImportTag, new(wire.Import))
	}
	resp, is := response.(*kmsg.AlterReplicaLogDirsResponse)
	changed = is && wire.Tag(&resp.UnknownTags, wire.BackupTag, &outcome) && outcome.Error == "" && command.Action != wire.BackUpNow
	if command.Action == wire.AdoptBucket {
		adopted := changed && !command.DryRun && len(outcome.Messages) > 0
		return map[string]any{"Backup": command.Action, "Discard": command.Discard}, adopted, true
	}
	return map[string]any{"Backup": command.Action, "RetentionMs": command.RetentionMs, "IntervalMs": command.IntervalMs}, changed, true
}
