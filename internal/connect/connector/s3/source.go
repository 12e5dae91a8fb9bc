package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/admin"
)

const (
	// maxRead limits the uncompressed size of the records that a source returns in one batch. The last record can
	// exceed it.
	maxRead = 8 << 20
	// maxPending limits the length of the list of files that a source still has to read. If the store has more files,
	// the source lists the store again after it has read the files on its list.
	maxPending = 1 << 20
	// topicTimeout limits how long a source waits for the cluster to create or describe a topic.
	topicTimeout = 15 * time.Second
)

// sourcePlugin returns the connector that restores topics from the files that the S3 sink has written.
func sourcePlugin(version string) *connect.Plugin {
	files, folders := "Files", "Folders"
	return &connect.Plugin{
		Class: "io.confluent.connect.s3.source.S3SourceConnector", Version: version, Source: newSource, Tasks: host.Numbered, Others: sourceOthers,
		Probe: prober(false),
		Options: slices.Concat(storeOptions, []connect.Option{
			{Name: "topics", Type: connect.ListOption, Importance: "HIGH", Group: files, Doc: "The topics to restore. If unset, the connector restores all topics that have files."},
			{Name: "s3.poll.interval.ms", Type: connect.LongOption, Default: "60000", Group: files, Doc: "How often the connector looks for new files.", Check: atLeast(1)},
			{Name: "record.batch.max.size", Type: connect.IntOption, Default: "1000", Importance: "LOW", Group: files, Doc: "The maximum number of records in a batch.", Check: atLeast(1)},
			{Name: "behavior.on.error", Default: "fail", Allowed: []string{"fail", "ignore"}, Group: files, Doc: "What to do with files that the connector cannot read. With \"ignore\", it logs the error and skips the rest of the file."},
			{Name: "format.bytearray.extension", Default: ".bin", Importance: "LOW", Group: files, Doc: "The file extension for ByteArrayFormat files."},
			{Name: "format.bytearray.separator", Default: "\n", Importance: "LOW", Group: files, Doc: "The separator that follows each record in ByteArrayFormat files."},
			{Name: "topics.dir", Default: "topics", Importance: "HIGH", Group: folders, Doc: "The folder that contains the files."},
			{Name: "directory.delim", Default: "/", Importance: "LOW", Group: folders, Doc: "The separator between folder names."},
			{Name: "file.delim", Default: "+", Importance: "LOW", Group: folders, Doc: "The separator between the parts of a file name."},
		}),
	}
}

// source reads the files of the partitions that belong to its task. The files that belong to the same partition and are
// in the same folder form a series. A sink writes them in offset order, so progress through a series can be expressed
// as a file and a record count.
type source struct {
	config    connect.Config
	store     *store
	host      host.Host
	positions func(source map[string]any) map[string]any
	topics    []string       // the topics that the user has chosen; empty for all
	root      string         // the prefix of all file names
	name      *regexp.Regexp // matches the name of a file without its folder
	due       time.Time      // when to look for new files

	pending  []found             // sorted in the order in which the source reads them
	open     *openFile           // nil if no file is open
	done     map[string]progress // by series prefix
	needed   map[string]int32    // by topic: the number of partitions that its file names imply
	prepared map[string]int32    // by topic: the number of partitions that it is known to have
}

// series is a set of files whose names differ only in the offset.
type series struct {
	topic          string
	partition      int32
	prefix, suffix string
	digits         int // the width to which the offset is padded
}

// found is a file that has not been read yet.
type found struct {
	*series
	offset int64 // of the first record
}

func (f found) name() string { return fmt.Sprintf("%s%0*d%s", f.prefix, f.digits, f.offset, f.suffix) }

// progress describes how much of a series has been read: all files that start below the offset, and the given number of
// records from the file that starts at the offset.
type progress struct {
	offset, records int64
	complete        bool // the file at this offset has also been read completely
}

func (p progress) includes(offset int64) bool {
	return offset < p.offset || offset == p.offset && p.complete
}

// openFile is the file that the source is reading.
type openFile struct {
	found
	*body
	decoder decoder
	records int64 // how many records the source has read
}

func newSource(ctx context.Context, config connect.Config, positions func(map[string]any) map[string]any) (connect.Source, error) {
	delimiter := regexp.QuoteMeta(config["file.delim"])
	s := &source{
		config: config, host: host.Of(ctx), positions: positions, topics: config.List("topics"), root: config["topics.dir"] + config["directory.delim"],
		name: regexp.MustCompile("^.+" + delimiter + `(\d+)` + delimiter + `(\d+)(\..+)$`),
		done: map[string]progress{}, needed: map[string]int32{}, prepared: map[string]int32{},
	}
	var err error
	if s.store, err = newStore(host.Of(ctx), config); err != nil {
		return nil, err
	}
	return s, s.store.check(ctx)
}

// Poll implements connect.Source.
func (s *source) Poll(ctx context.Context) (records []connect.SourceRecord, err error) {
	for size := int64(0); len(records) < s.config.Int("record.batch.max.size") && size < maxRead; {
		if s.open == nil {
			if more, err := s.next(ctx, len(records) == 0); err != nil || !more {
				return records, err
			}
		}
		f := s.open
		schema, value, length, err := f.decoder.Next()
		size += int64(length)
		switch {
		case err == nil:
			f.records++
			records = append(records, connect.SourceRecord{Record: connect.Record{Topic: f.topic, Partition: &f.partition, ValueSchema: schema, Value: value}})
			continue
		case f.failed != nil:
			return nil, f.failed
		// A wrapped io.EOF is not the regular end of the file: it means that a record or a block is incomplete.
		case err != io.EOF && s.config["behavior.on.error"] == "fail":
			return nil, fmt.Errorf("read %s after %d records: %w; repair or remove the file, or set behavior.on.error=ignore", f.name(), f.records, err)
		case err != io.EOF:
			s.host.Skip(f.topic, fmt.Errorf("the rest of %s after %d records: %w", f.name(), f.records, err))
		}
		records = append(records, s.advance(f, true))
		s.open = nil
		f.close()
	}
	if s.open != nil {
		records = append(records, s.advance(s.open, false))
	}
	return records, nil
}

// advance updates s.done with the progress through f, and returns a position-only record that stores the progress in
// Kafka.
func (s *source) advance(f *openFile, complete bool) connect.SourceRecord {
	s.done[f.prefix] = progress{f.offset, f.records, complete}
	return connect.SourceRecord{Source: f.place(), Position: map[string]any{"offset": f.offset, "records": f.records, "complete": complete}}
}

// place returns the key under which the progress through a series is stored. Kafka Connect calls this key the source
// partition.
func (s *series) place() map[string]any { return map[string]any{"files": s.prefix} }

// progress returns how much of a series was read, by this task or an earlier one.
func (s *source) progress(of *series) progress {
	if p, ok := s.done[of.prefix]; ok {
		return p
	}
	p, stored := progress{offset: -1}, s.positions(of.place())
	if offset, ok := stored["offset"].(int64); ok {
		p.offset = offset
		p.records, _ = stored["records"].(int64)
		p.complete, _ = stored["complete"].(bool)
	}
	s.done[of.prefix] = p
	return p
}

// next opens the next file, and reports whether there is one. If there is none and wait is true, it waits until the
// source is due to look for new files.
func (s *source) next(ctx context.Context, wait bool) (more bool, err error) {
	if len(s.pending) == 0 {
		if !wait {
			return false, nil
		}
		select {
		case <-ctx.Done():
			return false, nil
		case <-time.After(time.Until(s.due)):
		}
		s.due = time.Now().Add(s.config.Milliseconds("s3.poll.interval.ms"))
		if err := s.find(ctx); err != nil || len(s.pending) == 0 {
			return false, err
		}
	}
	f := s.pending[0]
	if err := s.prepare(ctx, f.topic); err != nil {
		return false, err
	}
	opened := &openFile{found: f, body: &body{ctx: ctx, store: s.store, file: f.name()}}
	if opened.decoder, err = newDecoder(opened.body, s.config); err != nil {
		opened.decoder = invalid{err}
	}
	s.open, s.pending = opened, s.pending[1:]
	if last := s.progress(f.series); last.offset == f.offset {
		opened.skip(last.records)
	}
	return true, nil
}

// skip skips records that an earlier task has read. If the decoder fails, skip replaces it with a decoder that keeps
// returning the same error. If the source kept using the original decoder, that decoder might continue with the next
// record, and the source would then duplicate or skip records.
func (f *openFile) skip(records int64) {
	for f.records < records {
		if _, _, _, err := f.decoder.Next(); err != nil {
			f.decoder = invalid{err}
			return
		}
		f.records++
	}
}

// find adds the files that have not been read yet to s.pending.
func (s *source) find(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // stops the listing
	all, other := map[series]*series{}, ""
	for object := range s.store.Client.Client.ListObjects(ctx, s.store.Bucket, minio.ListObjectsOptions{Prefix: s.root, Recursive: true}) {
		if object.Err != nil {
			return s.store.Explain(object.Err)
		}
		one, offset, ok := s.parse(object.Key)
		switch {
		case !ok:
			other = object.Key
			continue
		case !s.restores(one.topic):
			continue
		}
		s.needed[one.topic] = max(s.needed[one.topic], one.partition+1)
		if !host.Owns(s.config, one.topic, one.partition) || s.progress(&one).includes(offset) {
			continue
		}
		if all[one] == nil {
			all[one] = &one
		}
		s.add(found{all[one], offset}, maxPending)
	}
	if other != "" {
		s.host.Logger.Warn("ignoring files whose names do not match the S3 sink's naming scheme", "file", other)
	}
	s.keepFirst(maxPending)
	return nil
}

// restores reports whether the source restores a topic. It never restores the cluster's or the worker's internal
// topics. The store contains files for those topics if a sink was configured to copy all topics.
func (s *source) restores(topic string) bool {
	return (len(s.topics) == 0 || slices.Contains(s.topics, topic)) && !strings.HasPrefix(topic, "__") && !s.host.HasState(topic)
}

// add adds a file to s.pending. When the list grows beyond 2*most files, add sorts it into read order and truncates it
// to s.pending[:most]. The store lists files in a different order, by name, so add cannot simply ignore new files once
// the list is full.
func (s *source) add(f found, most int) {
	if s.pending = append(s.pending, f); len(s.pending) > 2*most {
		s.keepFirst(most)
	}
}

// keepFirst sorts the pending files into read order, and keeps only the first n. A later file may come after one that
// add has dropped, and reading it would move the source's position past the dropped file.
func (s *source) keepFirst(n int) {
	slices.SortFunc(s.pending, func(a, b found) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition), cmp.Compare(a.offset, b.offset), cmp.Compare(a.prefix, b.prefix))
	})
	s.pending = slices.Delete(s.pending, min(n, len(s.pending)), len(s.pending))
}

// prepare creates a topic with all the partitions that appear in the names of the topic's files. If the topic exists
// with fewer partitions, prepare returns an error. It does nothing if the user has chosen the number of partitions, or
// if the connector has transformations, because they may route records to another topic.
func (s *source) prepare(ctx context.Context, topic string) error {
	needed := s.needed[topic]
	if s.prepared[topic] >= needed || s.config["transforms"] != "" || s.config["topic.creation.default.partitions"] != "" {
		return nil
	}
	client, err := s.host.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	target := admin.New(client, topicTimeout)
	_, err = target.CreateTopic(ctx, admin.NewTopic{Name: topic, Partitions: needed, Replication: -1})
	if errors.Is(err, kerr.TopicAlreadyExists) {
		var existing []admin.Topic
		if existing, err = target.Topics(ctx, topic); err == nil && len(existing[0].Partitions) < int(needed) {
			return fmt.Errorf("topic %s has %d partitions, but its files require %d; add the missing partitions", topic, len(existing[0].Partitions), needed)
		}
	}
	if err != nil {
		return &connect.RetryError{Err: err}
	}
	s.prepared[topic] = needed
	return nil
}

// Close implements connect.Source.
func (s *source) Close() error {
	if s.open != nil {
		s.open.close()
	}
	return nil
}

// parse returns the series of a file and the offset in its name, or false if the name does not match the S3 sink's
// naming scheme.
func (s *source) parse(file string) (one series, offset int64, ok bool) {
	folders := strings.Split(strings.TrimPrefix(file, s.root), s.config["directory.delim"])
	parts := s.name.FindStringSubmatch(folders[len(folders)-1])
	if len(folders) < 2 || parts == nil {
		return one, 0, false
	}
	partition, err := strconv.ParseInt(parts[1], 10, 32)
	offset, offsetErr := strconv.ParseInt(parts[2], 10, 64)
	one = series{topic: folders[0], partition: int32(partition), suffix: parts[3], digits: len(parts[2])}
	one.prefix = strings.TrimSuffix(file, parts[2]+parts[3])
	return one, offset, err == nil && offsetErr == nil
}
