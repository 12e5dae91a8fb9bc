package node

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Restore makes the data directory of a new cluster with one node from a backup. It blocks. It uses the options Runtime,
// FS, Dir, Config, Logger and ClusterID. Tiered objects are copied to target, or within the backup's store if that is nil.
//
// The metadata is written last, so no node starts on the directory of a restore that has failed.
func Restore(o Options, s *backup.Snapshot, target bucket.Store) error {
	for _, name := range []string{"logs", "metadata"} {
		names, err := o.FS.List(path.Join(o.Dir, name))
		if err != nil && !errors.Is(err, vfs.ErrNotExist) {
			return fmt.Errorf("check that %s is empty: %w", o.Dir, err)
		}
		if len(names) > 0 {
			return fmt.Errorf("%s holds a node's data: restore into an empty directory", o.Dir)
		}
	}
	configs := layers{static: o.Config}
	configs.node = kafka.NodeID(configs.of(metadata.Empty(), "").Int("node.id"))
	erasures, err := s.Erasures()
	if err != nil {
		return err
	}
	image := controller.RestoredImage(s.Image, o.ClusterID, configs.node, s.Cut.Time(), erasures, s.RestoreNumber)
	if s.LeakedAuthority != "" {
		delta := image.Delta()
		delta.Replay(0, metadata.Rotation{Number: 1, Phase: metadata.RotationCancelled, Old: s.LeakedAuthority, Leaked: true}.Record())
		image = delta.Image()
	}
	if err := vfs.MkdirAllSync(o.FS, o.Dir); err != nil {
		return err
	}
	directories, err := storage.OpenDirectories(o.Runtime, o.FS, o.logDirs(), storage.DirectoryConfig{ClusterID: o.ClusterID,
		NodeID: configs.node, Logger: o.Logger, OnFailed: func(error) {}})
	if err != nil {
		return err
	}
	err = restoreLogs(directories, s, topicSettings{layers: configs, image: image}, o.Runtime.Now().UnixMilli())
	if err = errors.Join(err, directories.Close()); err == nil && image.ObjectCount() > 0 {
		err = s.CopyTiers(target, o.ClusterID, image.Archive().Claim)
	}
	if err != nil {
		return err
	}
	return raft.Format(raft.Options{Runtime: o.Runtime, FS: o.FS, Dir: path.Join(o.Dir, "metadata"), Node: configs.node, Log: o.Logger,
		ClusterID: o.ClusterID, Bootstrap: func(string) [][]byte { return snapshotOf(image, o.Runtime.Now()) }})
}

// CheckRestore returns an error if the disk of a directory cannot hold the names of a backup's topics.
func CheckRestore(fs vfs.FS, dir string, s *backup.Snapshot) error {
	var topics []string
	s.Image.Topics(func(t *metadata.Topic) bool {
		topics = append(topics, t.Name)
		return true
	})
	return storage.CheckTopicNames(fs, dir, topics)
}

func restoreLogs(directories *storage.Directories, s *backup.Snapshot, settings topicSettings, now int64) error {
	logs, gaps := make([]*storage.Opening, len(s.Partitions)), make([]bool, len(s.Partitions))
	for i, p := range s.Partitions {
		name := s.Image.TopicByID(p.ID.Topic).Name
		logs[i] = &storage.Opening{Partition: kafka.TopicPartition{Topic: name, Partition: p.ID.Partition}, ID: p.ID.Topic,
			Options: settings.TopicSettings(name).Storage}
	}
	directories.OpenLogs(logs)
	if i := slices.IndexFunc(logs, func(l *storage.Opening) bool { return l.Err != nil }); i >= 0 {
		return logs[i].Err
	}
	startAt := func(log *storage.Log, offset int64) error {
		if log.End() > 0 || offset == 0 {
			return nil
		}
		return log.TruncateFullyAndStartAt(offset)
	}
	err := s.ReadLogs(s.Partitions, func(i int, batches []record.Batch) error {
		log := logs[i].Log
		if err := startAt(log, min(s.Partitions[i].Start, batches[0].BaseOffset())); err != nil {
			return err
		}
		next := log.End()
		for _, b := range batches {
			next, gaps[i] = b.LastOffset()+1, gaps[i] || b.BaseOffset() > next
		}
		err := log.AppendAsFollower(now, batches)
		log.SetHighWatermark(log.End())
		return err
	})
	for i := 0; i < len(logs) && err == nil; i++ {
		log, p := logs[i].Log, s.Partitions[i]
		if err = startAt(log, p.Start); err == nil && (gaps[i] || log.End() < p.End) {
			err = log.AcceptGaps(p.End, now)
		}
		log.SetHighWatermark(log.End())
		err = cmp.Or(err, log.DeleteRecordsBefore(p.Start))
	}
	return err
}
