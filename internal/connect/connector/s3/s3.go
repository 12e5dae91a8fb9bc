// Package s3 implements a connector that writes records to files in an S3-compatible store, and one that reads them
// back.
//
// Both connectors accept the same configuration as Confluent's connectors and use the same file names. A file's name
// contains the offset of its first record. When one file of a partition is full, the sink connector completes (closes
// and uploads) all open files of that partition. Only then does the worker commit the offsets of their records. After a
// crash, the connector resumes from the last commit. It writes files with the same names as before, and so replaces
// those whose records were not committed.
//
// This only works if each rewritten file starts with the same record as it did before the crash. Between two commits,
// file boundaries must therefore depend on the records alone. Files that have to be completed because of a wall-clock
// deadline or memory pressure are completed only in sink.Kept, which the worker calls right before it commits.
package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // for machines without a time zone database

	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/connect/host"
)

const (
	formats      = "io.confluent.connect.s3.format."
	partitioners = "io.confluent.connect.storage.partitioner."
)

// maxUploads is the number of files that a task uploads at the same time.
const maxUploads = 8

// Plugins returns the connectors. Sinks charge their open files to the pool.
func Plugins(version string, pool *memory.Pool) []*connect.Plugin {
	return []*connect.Plugin{sinkPlugin(version, pool), sourcePlugin(version)}
}

func sinkPlugin(version string, pool *memory.Pool) *connect.Plugin {
	store, files, folders := "S3", "Files", "Partitioner"
	return &connect.Plugin{
		Class: "io.confluent.connect.s3.S3SinkConnector", Version: version, Others: sinkOthers, Probe: prober(true),
		Sink: func(ctx context.Context, config connect.Config) (connect.Sink, error) {
			return newSink(ctx, config, pool)
		},
		Options: slices.Concat(storeOptions, []connect.Option{
			{Name: "s3.part.size", Type: connect.IntOption, Default: "5242880", Importance: "LOW", Group: store, Doc: "Larger files are uploaded in parts of at least this size. Each open file needs this much memory.", Check: atLeast(minPart)},
			{Name: "s3.ssea.name", Importance: "LOW", Group: store, Doc: "Asks the store to encrypt the files, with AES256 or aws:kms.", Check: checkEncryption},
			{Name: "s3.sse.kms.key.id", Importance: "LOW", Group: store, Doc: "The key for aws:kms. If unset, the store uses its default key."},
			{Name: "s3.acl.canned", Importance: "LOW", Group: store, Doc: "The canned ACL for the files, such as bucket-owner-full-control."},

			{Name: "format.class", Type: connect.ClassOption, Required: true, Importance: "HIGH", Group: files, Doc: "The format of the files.", Check: known(formats, "json.JsonFormat", "avro.AvroFormat", "parquet.ParquetFormat", "bytearray.ByteArrayFormat")},
			{Name: "flush.size", Type: connect.IntOption, Default: "1000000", Importance: "HIGH", Group: files, Doc: "A partition's files are completed once they hold this many records.", Check: atLeast(1)},
			{Name: "rotate.interval.ms", Type: connect.LongOption, Default: "-1", Importance: "HIGH", Group: files, Doc: "A partition's files are also completed when a record is this much newer than their first record. timestamp.extractor selects the timestamp to use."},
			{Name: "rotate.schedule.interval.ms", Type: connect.LongOption, Default: "-1", Group: files, Doc: "The connector also completes all files at this interval, even if there are no new records."},
			{Name: "schema.compatibility", Default: "NONE", Allowed: []string{"NONE", "BACKWARD", "FORWARD", "FULL"}, Importance: "HIGH", Group: files, Doc: "With NONE, every schema change starts a new file. Otherwise, a file also accepts records with a different schema if it can hold all their fields."},
			{Name: "behavior.on.null.values", Default: "fail", Allowed: []string{"fail", "ignore"}, Group: files, Doc: "What to do with records that have no value."},
			{Name: "s3.compression.type", Default: "none", Allowed: []string{"none", "gzip"}, Importance: "LOW", Group: files, Doc: "The compression type for JsonFormat and ByteArrayFormat files."},
			{Name: "avro.codec", Default: "null", Allowed: []string{"null", "deflate", "snappy"}, Importance: "LOW", Group: files, Doc: "The compression codec for Avro files."},
			{Name: "connect.meta.data", Type: connect.BoolOption, Default: "true", Importance: "LOW", Group: files, Doc: "Whether the schema in Avro files includes extra properties for information that Avro cannot express."},
			{Name: "enhanced.avro.schema.support", Type: connect.BoolOption, Default: "false", Importance: "LOW", Group: files, Doc: "Whether Avro files preserve enums instead of writing them as strings."},
			{Name: "scrub.invalid.names", Type: connect.BoolOption, Default: "false", Importance: "LOW", Group: files, Doc: "Whether to replace characters that Avro does not allow in names. If false, records with such names cause an error."},
			{Name: "parquet.codec", Default: "snappy", Allowed: []string{"none", "uncompressed", "snappy", "gzip", "zstd"}, Importance: "LOW", Group: files, Doc: "The compression codec for Parquet files."},
			{Name: "json.decimal.format", Default: "BASE64", Allowed: []string{"BASE64", "NUMERIC"}, Importance: "LOW", Group: files, Doc: "The format of decimal numbers in JSON files."},
			{Name: "format.bytearray.extension", Default: ".bin", Importance: "LOW", Group: files, Doc: "The file extension for ByteArrayFormat files."},
			{Name: "format.bytearray.separator", Default: "\n", Importance: "LOW", Group: files, Doc: "The separator that follows each record in ByteArrayFormat files. A record that contains it causes an error."},

			{Name: "topics.dir", Default: "topics", Importance: "HIGH", Group: folders, Doc: "The folder for all files."},
			{Name: "partitioner.class", Type: connect.ClassOption, Default: "DefaultPartitioner", Importance: "HIGH", Group: folders, Doc: "Divides the records of a topic among folders.", Check: known(partitioners, "DefaultPartitioner", "FieldPartitioner", "TimeBasedPartitioner", "HourlyPartitioner", "DailyPartitioner")},
			{Name: "partition.field.name", Type: connect.ListOption, Group: folders, Doc: "The fields whose values the FieldPartitioner uses as folder names."},
			{Name: "path.format", Group: folders, Doc: "The folder pattern for the TimeBasedPartitioner, such as 'year'=YYYY/'month'=MM/'day'=dd.", Check: func(s string) error { _, err := parsePath(s); return err }},
			{Name: "partition.duration.ms", Type: connect.LongOption, Group: folders, Doc: "The TimeBasedPartitioner rounds times down to a multiple of this duration."},
			{Name: "timezone", Default: "UTC", Group: folders, Doc: "The time zone for folder names and schedules, such as Europe/Paris.", Check: func(s string) error { _, err := time.LoadLocation(s); return err }},
			{Name: "timestamp.extractor", Default: "Wallclock", Allowed: []string{"Wallclock", "Record", "RecordField"}, Group: folders, Doc: "Where a record's time comes from: the wall clock, the record's timestamp, or a field."},
			{Name: "timestamp.field", Default: "timestamp", Group: folders, Doc: "The field that contains the record's time. Dots separate the names of nested fields."},
			{Name: "directory.delim", Default: "/", Importance: "LOW", Group: folders, Doc: "The separator between folder names."},
			{Name: "file.delim", Default: "+", Importance: "LOW", Group: folders, Doc: "The separator between the parts of a file name."},
			{Name: "filename.offset.zero.pad.width", Type: connect.IntOption, Default: "10", Importance: "LOW", Group: folders, Doc: "The number of digits for the offset in a file's name.", Check: atLeast(1)},
		}),
	}
}

// storeOptions are the connection options that the sink and the source share.
var storeOptions = []connect.Option{
	{Name: "s3.bucket.name", Required: true, Importance: "HIGH", Group: "S3", Doc: "The bucket for the files. It must already exist."},
	{Name: "s3.region", Default: "us-west-2", Importance: "HIGH", Group: "S3", Doc: "The region of the bucket."},
	{Name: "store.url", Importance: "HIGH", Group: "S3", Doc: "The address of a store other than Amazon S3, such as http://minio:9000.", Check: checkURL},
	{Name: "aws.access.key.id", Group: "S3", Doc: "The access key. If unset, the connector looks for one in the environment, in ~/.aws/credentials, and, for Amazon's own S3, in the machine's IAM role."},
	{Name: "aws.secret.access.key", Type: connect.PasswordOption, Group: "S3", Doc: "The secret access key."},
	{Name: "s3.path.style.access.enabled", Type: connect.BoolOption, Importance: "LOW", Group: "S3", Doc: "Whether the bucket name goes in the URL path instead of the host name. By default, it goes in the path unless the store is Amazon S3."},
	{Name: "s3.part.retries", Type: connect.IntOption, Default: "3", Importance: "LOW", Group: "S3", Doc: "How many times to retry a failed request before the connector backs off."},
}

func checkURL(s string) error {
	u, err := url.Parse(s)
	if err == nil && (u.Host == "" || u.Scheme != "http" && u.Scheme != "https") {
		err = errors.New("use an address such as http://minio:9000")
	}
	return err
}

func checkEncryption(s string) error {
	if s != "" && s != "AES256" && s != "aws:kms" {
		return errors.New("use AES256 or aws:kms")
	}
	return nil
}

func atLeast(least int) func(string) error {
	return func(s string) error {
		if connect.Config.Int(connect.Config{"": s}, "") < least {
			return fmt.Errorf("it must be at least %d", least)
		}
		return nil
	}
}

// known returns a check that accepts the given classes, with or without their package name.
func known(prefix string, classes ...string) func(string) error {
	return func(name string) error {
		var short []string
		for _, class := range classes {
			short = append(short, class[strings.LastIndexByte(class, '.')+1:])
			if name == prefix+class || name == short[len(short)-1] {
				return nil
			}
		}
		return fmt.Errorf("use one of %s", strings.Join(short, ", "))
	}
}

// sink writes the records of several partitions. It implements connect.Keeper.
type sink struct {
	config     connect.Config
	host       host.Host
	store      *store
	format     *format
	layout     *layout
	partitions map[connect.Partition]*partition
	topicID    func(topic string) [16]byte // nil outside a worker
	restored   func(ctx context.Context, topic string, before, now [16]byte) (bool, error)
	// These fields track the current batch. After an error, Put is called with the same batch and resumes where it
	// stopped.
	done     int // the number of records written to files or rejected
	rejected connect.Rejected
	// batchStarts has where each partition's open files began when the batch did. The batch's dead letters are not stored yet, so
	// no later offset may be committed.
	batchStarts map[*partition]int64

	flushSize          int
	interval, schedule time.Duration
	zone               *time.Location
	memory             *memory.Pool // shared by all sinks
}

func newSink(ctx context.Context, config connect.Config, pool *memory.Pool) (connect.Sink, error) {
	s := &sink{
		config: config, host: host.Of(ctx), memory: pool, partitions: map[connect.Partition]*partition{}, rejected: connect.Rejected{}, flushSize: config.Int("flush.size"),
		interval: config.Milliseconds("rotate.interval.ms"), schedule: config.Milliseconds("rotate.schedule.interval.ms"),
	}
	s.batchStarts = map[*partition]int64{}
	var err error
	if s.zone, err = time.LoadLocation(config["timezone"]); err != nil {
		return nil, err
	}
	if s.layout, err = newLayout(config, s.zone); err != nil {
		return nil, err
	}
	if s.format, err = newFormat(config); err != nil {
		return nil, err
	}
	if s.store, err = newStore(host.Of(ctx), config); err != nil {
		return nil, err
	}
	return s, s.store.check(ctx)
}

func (s *sink) Put(ctx context.Context, records []*connect.Record) error {
	for ; s.done < len(records); s.done++ {
		r := records[s.done]
		id := connect.Partition{Topic: cmp.Or(r.Origin, r.Topic), Number: *r.Partition}
		p := s.partitions[id]
		if p == nil {
			p = &partition{sink: s, id: id, files: map[string]*file{}, clock: s.newClock(id)}
			s.partitions[id] = p
		}
		if _, isKnown := s.batchStarts[p]; !isKnown {
			s.batchStarts[p] = *r.Offset
			if p.records > 0 {
				s.batchStarts[p] = p.first
			}
		}
		err := p.add(ctx, r)
		var invalid *invalidRecord
		if errors.As(err, &invalid) {
			s.rejected[s.done] = invalid.err
		} else if err != nil {
			return err
		}
	}
	if err := s.complete(ctx); err != nil {
		return err
	}
	rejected := s.rejected
	s.done, s.rejected = 0, connect.Rejected{}
	clear(s.batchStarts)
	if len(rejected) == 0 {
		return nil
	}
	return rejected
}

// complete uploads the files of all partitions that are full. After an error, the next call resumes where it stopped.
func (s *sink) complete(ctx context.Context) error {
	full := slices.DeleteFunc(slices.Collect(maps.Values(s.partitions)), func(p *partition) bool { return !p.full })
	if err := s.noteClocks(ctx, full); err != nil {
		return err
	}
	uploads, ctx := errgroup.WithContext(ctx)
	uploads.SetLimit(maxUploads)
	for _, p := range full {
		for _, f := range p.files {
			uploads.Go(func() error { return host.Guard(func() error { return f.complete(ctx) }) })
		}
	}
	if err := uploads.Wait(); err != nil {
		return err
	}
	for _, p := range full {
		p.clear()
	}
	return nil
}

// UseTopicIDs tells the sink how to find the id of the topic that the records in Put come from, and how to recognize an earlier id.
func (s *sink) UseTopicIDs(lookup func(topic string) [16]byte, restored func(context.Context, string, [16]byte, [16]byte) (bool, error)) {
	s.topicID, s.restored = lookup, restored
}

// Release makes the next call of Kept complete the files of a topic, whose records cannot be read again.
func (s *sink) Release(topic string) {
	for id, p := range s.partitions {
		if id.Topic == topic && p.records > 0 {
			p.full = true
		}
	}
}

func (s *sink) Full() bool { return s.memory.Free() < 0 }

func (s *sink) Kept(ctx context.Context) (map[connect.Partition]int64, error) {
	short, now := s.Full(), time.Now()
	for _, p := range s.partitions {
		p.full = p.full || p.records > 0 && (short || !now.Before(p.due))
	}
	if err := s.complete(ctx); err != nil {
		return nil, err
	}
	kept := map[connect.Partition]int64{}
	for id, p := range s.partitions {
		if p.records > 0 {
			kept[id] = p.first
		}
	}
	return kept, nil
}

func (s *sink) Forget(partitions []connect.Partition) {
	ctx, cancel := context.WithTimeout(context.Background(), discardTimeout)
	defer cancel()
	var requests errgroup.Group
	requests.SetLimit(maxUploads)
	for _, id := range partitions {
		if p := s.partitions[id]; p != nil {
			for _, f := range p.files {
				requests.Go(func() error { return host.Guard(func() error { return f.object.discard(ctx) }) })
			}
			p.clear()
			delete(s.partitions, id)
		}
	}
	_ = requests.Wait() // the store may not be available
}

func (s *sink) Close() error {
	s.Forget(slices.Collect(maps.Keys(s.partitions)))
	return nil
}

// due returns the wall-clock deadline for files that are opened now. Scheduled rotations are aligned to midnight in the
// configured time zone.
func (s *sink) due(now time.Time) time.Time {
	wait := time.Duration(math.MaxInt64)
	if s.interval > 0 && s.layout.clock() {
		wait = s.interval
	}
	if s.schedule > 0 {
		local := now.In(s.zone)
		passed := now.Sub(time.Date(local.Year(), local.Month(), local.Day(), 0, 0, 0, 0, s.zone))
		wait = min(wait, s.schedule-passed%s.schedule)
	}
	return now.Add(wait)
}
