package connector

// This file has the phase publish of a rebuild, and what a new generation takes over from the previous one's journal.

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/publish"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// comparisonDir is in a task's directory.
const comparisonDir = "comparison"

func stagingOf(config connect.Config) string {
	return config[wire.QueryApplicationOption] + "-gregor-staging-changelog"
}

// publisherOf returns a transactional id.
func publisherOf(config connect.Config) string {
	return config[wire.QueryApplicationOption] + "-publisher"
}

// createStaging gives that topic the output's limits, so that a row which does not fit fails before the switch.
func (q *query) createStaging(ctx context.Context, cluster *tables.Cluster) error {
	if err := q.CreateTopics(ctx, cluster, false); err != nil {
		return err
	}
	output, err := cluster.Configs(ctx, q.Output.Topic)
	if err != nil {
		return err
	}
	configs := map[string]*string{"cleanup.policy": new("compact")}
	for _, key := range []string{"max.message.bytes", leadLimit} {
		if text := output[key]; text != "" {
			configs[key] = &text
		}
	}
	_, err = cluster.Admin().CreateTopic(ctx, admin.NewTopic{Name: q.role.staging, Partitions: int32(q.partitions), Replication: -1, Configs: configs})
	if errors.Is(err, kerr.TopicAlreadyExists) {
		return nil
	}
	return err
}

// inheritJournal gives a new generation the output's partitions. One that needs no history starts where the previous one is.
func inheritJournal(ctx context.Context, cluster *tables.Cluster, j *journal, p *continuous.Plan, previous connect.Config) error {
	earlier, err := openJournal(ctx, cluster, previous[wire.QueryApplicationOption])
	if err != nil {
		return err
	}
	if entry, exists := earlier.last(partitionsPrefix + p.Output.Topic); exists {
		if err := j.write(ctx, cluster, partitionsPrefix+p.Output.Topic, entry); err != nil {
			return err
		}
	}
	if p.Output.IsUpdating || p.NeedsHistory() {
		return nil
	}
	position, err := continuous.PositionOf(ctx, cluster, previous)
	for i := 0; i < len(p.Sources) && err == nil; i++ {
		if s := p.Sources[i]; !p.IsLookedUp(s) {
			topic, ranges, err := continuous.Ranges(ctx, cluster, s)
			if err != nil {
				return err
			}
			entry, wasRead := earlier.last(startPrefix + topic.Name)
			id, offsets := continuous.ParseStart(entry)
			offsets = append(offsets, make([]int64, len(ranges))...)[:len(ranges)]
			for _, r := range ranges {
				if offset, isCommitted := position.Offsets[r.TopicPartition]; isCommitted {
					id, offsets[r.Partition] = topic.ID, offset
				} else if !wasRead {
					id, offsets[r.Partition] = topic.ID, r.To
				}
			}
			if err := j.writeStart(ctx, cluster, topic.Name, id, offsets); err != nil {
				return err
			}
		}
	}
	return err
}

// publish can be repeated.
func (r *rebuild) publish(ctx context.Context, cluster *tables.Cluster) error {
	if err := errors.Join(r.fence(ctx, cluster, fencesPrevious, r.previous), r.fence(ctx, cluster, fencesBuilder, r.config)); err != nil {
		return err
	}
	if !r.next.Output.IsUpdating && !r.next.CarriesSilence() {
		return nil
	}
	client, err := r.host.Client(kgo.TransactionalID(publisherOf(r.config)), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchMaxBytesFn(r.batchLimit(ctx, cluster)), kgo.MaxBufferedBytes(2*kit.LargestBatch))
	if err != nil {
		return err
	}
	defer client.Close()
	if _, _, err := client.ProducerID(ctx); err != nil {
		return err
	}
	if err := r.checkCurrent(r.host); err != nil {
		return err
	}
	job := &publish.Job{Cluster: cluster, Writer: &publish.Writer{Client: client}, Progress: &r.progress}
	if r.next.Output.IsUpdating {
		return r.publishRows(ctx, cluster, job)
	}
	return r.carrySilence(ctx, job)
}

func (r *rebuild) batchLimit(ctx context.Context, cluster *tables.Cluster) func(topic string) int32 {
	var limits kit.BatchLimits
	configs, _ := cluster.Configs(ctx, r.next.Output.Topic) // a larger row then fails the attempt
	most, _ := strconv.Atoi(configs["max.message.bytes"])
	limits.Set(r.next.Output.Topic, most)
	return limits.Of
}

func (r *rebuild) publishRows(ctx context.Context, cluster *tables.Cluster, job *publish.Job) error {
	q, err := r.newQuery(ctx, r.config, role{})
	if err != nil {
		return err
	}
	if q.journal, err = openJournal(ctx, cluster, q.application); err != nil {
		return err
	}
	if err := q.CreateTopics(ctx, cluster, false); err != nil {
		return err
	}
	if err := q.pinPartitions(ctx, cluster); err != nil {
		return err
	}
	if err := q.journal.followTopic(ctx, cluster, q.Output.Topic, func() error { return nil }); err != nil {
		return err
	}
	job.Dir, job.Output, job.Partitions, job.Floor = filepath.Join(r.host.StateDir, comparisonDir), q.Output.Topic, q.outputPartitions, q.floor
	job.Source, job.RowOf = stagingOf(r.config), func(found *browse.Record) (*kgo.Record, error) { return found.Kafka("") }
	if !q.HasKeyLike(r.earlier) {
		job.Identity = q.outputIdentity(ctx)
	}
	if r.keepsState() {
		if job.Source, job.RowOf, err = q.rowsOfState(); err != nil {
			return err
		}
	}
	err = job.Run(ctx)
	if failure, isOfRow := errors.AsType[*publish.RowError](err); isOfRow {
		return stop{failure}
	}
	return err
}

// outputIdentity implements publish.Job.Identity. A key that cannot be decoded equals no other.
func (q *query) outputIdentity(ctx context.Context) func(key []byte) ([]byte, error) {
	keys := tables.NewDecoder(q.Table(), nil, false, q.schemas, q.Settings.Zone)
	return func(key []byte) ([]byte, error) {
		identity, err := keys.AppendAnyIdentity(ctx, nil, key)
		if _, isMisfit := errors.AsType[*tables.Misfit](err); isMisfit {
			return key, nil
		}
		return identity, err
	}
}

// carrySilence sends each result that the previous EMIT FIRST remembers to the new one, as a record without a value.
func (r *rebuild) carrySilence(ctx context.Context, job *publish.Job) error {
	topicOf := func(config connect.Config, kind string) string {
		return strings.Join([]string{config[wire.QueryApplicationOption], continuous.SilenceStep, kind}, "-")
	}
	if exists, err := continuous.HasTopic(ctx, job.Cluster, topicOf(r.previous, "changelog")); !exists {
		return err
	}
	err := job.Scan(ctx, topicOf(r.previous, "changelog"), func(found *browse.Record) error {
		key, ms, isResult := parseSilence(found.Key, found.Value, r.earlier.KeepsSilence)
		if !isResult {
			return job.Writer.CommitIfDue(ctx)
		}
		return job.Writer.Write(ctx, &kgo.Record{Topic: topicOf(r.config, "repartition"), Key: bytes.Clone(key), Timestamp: time.UnixMilli(ms),
			Partition: kafka.PartitionOf(key, r.config.Int(continuous.PartitionsOption))})
	})
	if err != nil {
		return fmt.Errorf("carry over the state of EMIT FIRST: %w", err)
	}
	return job.Writer.Commit(ctx)
}

// parseSilence takes a record of that step's changelog.
func parseSilence(stored, value []byte, isKept bool) (key []byte, ms int64, isResult bool) {
	const keptPrefix, windowSuffix = 1 + 8, 8 + 4 // the space and the window's end; the time and a sequence number
	switch {
	case value == nil:
	case isKept && len(stored) >= keptPrefix && stored[0] == silenceSpace:
		ms, _ = binary.Varint(value)
		return stored[keptPrefix:], ms, true
	case !isKept && len(stored) >= windowSuffix:
		end := len(stored) - windowSuffix
		return stored[:end], int64(binary.BigEndian.Uint64(stored[end:])), true
	}
	return nil, 0, false
}
