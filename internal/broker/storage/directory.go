package storage

import (
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/base/vfs/device"
	"github.com/gregorhq/gregor/internal/broker/storage/journal"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const (
	topicIDFile   = "partition.metadata"
	deletedSuffix = "-delete"
	reserveFile   = ".reserve"
)

// DirectoryConfig configures a log directory.
type DirectoryConfig struct {
	ClusterID string // must match the directory's cluster ID; "" accepts any
	NodeID    kafka.NodeID
	Logger    *slog.Logger // nil disables logging
	// OnFailed is called once if the directory fails. It runs on the directory's loop with no lock held.
	OnFailed func(err error)
	// Decompression limits the memory for decompressing batches; nil means no limit.
	Decompression *memory.Gate
	// Indexes limits the memory for the indexes of segments; nil means 32 MiB.
	Indexes *memory.Pool
	// Producers limits the memory for the state of idempotent producers; nil means 32 MiB.
	Producers *memory.Pool
	// OnManyProducers is called, under a partition's mutex, while the logs should forget idle producers. It may be nil.
	OnManyProducers func()
	// Tails lends the memory for records that are not yet in their segments' files; nil means 16 MiB.
	Tails *memory.Pool
	// Reserve is the result of NewReserve, if the caller uses the directory's reserve too; otherwise nil.
	Reserve *vfs.Reserve
	// Stamp returns the time from which a delete horizon counts, if that is later than the time that Clean gets. It may be nil.
	Stamp func() int64
	// Cores is the number of cores that the node can use; 0 means one.
	Cores int
	// SlowWrites makes rounds overlap as they do on a network volume. It is for simulated disks, whose writes take no time.
	SlowWrites bool
	// ForceCompression makes a round compress all that shrinks. It is for simulated disks, which are never saturated, and may be nil.
	ForceCompression func() bool
}

// NewReserve returns the reserve of a log directory.
func NewReserve(fs vfs.FS, dir string) *vfs.Reserve {
	return vfs.NewReserve(fs, path.Join(dir, reserveFile))
}

// StoredPartition is a partition that has a directory on disk. TopicID is zero if the process crashed before it had
// written the ID, or if the ID is damaged.
type StoredPartition struct {
	kafka.TopicPartition
	TopicID kafka.TopicID
}

// Directory is one log directory (one entry in Kafka's log.dirs). It opens and deletes logs, and connects the
// components that all logs share, such as the flusher and the journal. Each component is a type with its own source
// file and its own locks.
//
// Locks are taken in this order, and any of them may be skipped:
//
//	Rewriter.mu, Log.reshaping, checkpoints.writing, epochs.file, Log.mu,
//	then Journal.resizing, Journal.mu,
//	then at most one of Directory.mu, bookmarks.mu, checkpoints.mu, deletions.mu, health.mu, flusher.mu, identity.saving and segment.mu,
//	then indexCache.mu, or the lock of a vfs.Tail and then tails.mu
type Directory struct {
	runtime loop.Runtime
	fs      vfs.FS
	path    string
	device  device.ID // set by OpenDirectories
	logger  *slog.Logger
	// essential is fs for the writes that lead out of a full disk. They use the reserve.
	essential vfs.FS
	reserve   *vfs.Reserve
	// decompression limits the memory for decompressing batches.
	decompression *memory.Gate
	stamp         func() int64 // see DirectoryConfig

	identity    identity         // who owns the directory, and the lock that keeps other processes out
	checkpoints checkpoints      // recovery points, log start offsets, high watermarks, cleaner offsets
	bookmarks   bookmarks        // logs that need a producer snapshot and index entries near their end
	deletions   deletions        // files and directories that will be removed
	health      health           // whether the disk is full or has failed
	prober      prober           // writes that only test the disk
	flusher     flusher          // group commit
	journal     *journal.Journal // uses a single sync to make small appends to many logs durable
	tails       tails            // the memory for records that are not yet in their segments' files
	indexes     *indexCache      // indexes of segments
	producers   producerLimit    // the memory for the producers of all logs

	spellings spellings // which log owns a name, if the disk ignores case

	futures      []Future // does not change after open
	trashEntries []string // that an earlier process has left; see Trash.load
	trashBytes   atomic.Int64

	stopping atomic.Bool // once set, no more logs are opened
	// leftovers is set once a log could neither be created nor removed again. The name of its directory may not be
	// durable, so opening an existing log then syncs the log directory.
	leftovers atomic.Bool

	mu     sync.Mutex // guards the fields below
	logs   map[kafka.TopicPartition]*Log
	strays []Stray // replaced, never modified
}

// Decompression returns the gate that limits the memory for decompressing batches; nil means no limit.
func (d *Directory) Decompression() *memory.Gate { return d.decompression }

// OpenDirectory locks a log directory and reads its checkpoints. It creates the directory if it does not exist.
func OpenDirectory(rt loop.Runtime, fs vfs.FS, dir string, config DirectoryConfig) (*Directory, error) {
	logger := config.Logger
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	if config.Indexes == nil {
		config.Indexes = memory.NewPool(32 << 20)
	}
	if config.Producers == nil {
		config.Producers = memory.NewPool(32 << 20)
	}
	if config.Reserve == nil {
		config.Reserve = NewReserve(fs, dir)
	}
	essential := config.Reserve.FS(fs)
	events := rt.Loop("flush " + dir)
	d := &Directory{
		runtime: rt, fs: fs, path: dir, logger: logger, decompression: config.Decompression, stamp: config.Stamp,
		essential: essential, reserve: config.Reserve,
		checkpoints: checkpoints{fs: essential, path: dir, loop: rt.Loop("checkpoints " + dir)},
		deletions:   deletions{fs: fs},
		health: health{
			runtime: rt, loop: events, logger: logger, path: dir, reserve: config.Reserve, onFailed: config.OnFailed,
			unreadable: map[string]int64{},
		},
		flusher:   flusher{runtime: rt, fs: fs, latency: diskLatency{assumeHigh: config.SlowWrites}},
		indexes:   &indexCache{memory: config.Indexes},
		producers: producerLimit{pool: config.Producers, clock: rt, began: rt.Now(), crowded: config.OnManyProducers},
		logs:      map[kafka.TopicPartition]*Log{},
	}
	d.deletions.health, d.deletions.finished.L = &d.health, &d.deletions.mu
	d.journal = journal.New(journal.Config{
		Runtime: rt, FS: fs, Path: dir, Directory: journaledDirectory{d}, Reserve: d.reserve, FirstSize: journal.FirstFileSize,
	})
	d.flusher.workers = loop.NewPool(rt, "complete "+dir, config.Cores)
	d.flusher.init(d, events, "flush "+dir)
	d.flusher.compression.forced = config.ForceCompression
	d.tails = tails{loop: rt.Loop("tails " + dir), health: &d.health, reserve: d.reserve, memory: config.Tails}
	if err := d.open(config); err != nil {
		return nil, fmt.Errorf("open log directory %s: %w", dir, err)
	}
	d.flusher.maxLogs = vfs.OnManyFiles(fs, d.closeIdle)
	return d, nil
}

func (d *Directory) open(config DirectoryConfig) error {
	if err := d.fs.MkdirAll(d.path); err != nil {
		return err
	}
	if err := d.fs.SyncDir(path.Dir(d.path)); err != nil {
		return err
	}
	if err := d.identity.open(d.essential, d.path, config, d.runtime.Rand()); err != nil {
		return err
	}
	err := d.load()
	if err == nil {
		err = d.journal.Load()
	}
	if err != nil {
		d.identity.lock.Close()
		return err
	}
	d.reserve.Refill()
	return nil
}

// load reads the checkpoints, and finds directories of deleted logs that the previous process did not remove.
func (d *Directory) load() error {
	if err := d.checkpoints.load(d.logger); err != nil {
		return err
	}
	names, err := d.fs.List(d.path)
	if err != nil {
		return err
	}
	for _, name := range names {
		if directory, ok := strings.CutSuffix(name, "/"); ok && strings.HasSuffix(directory, deletedSuffix) {
			d.deletions.add(deletion{name: path.Join(d.path, directory), directory: true})
			d.checkpoints.forgetDeleted(directory, names)
		} else if ok && strings.HasSuffix(directory, futureSuffix) {
			d.loadFuture(directory)
		} else if ok && strings.HasSuffix(directory, straySuffix) {
			d.loadStray(directory)
		} else if ok {
			d.noteTrash(directory)
		}
	}
	return d.spellings.load(d.essential, d.path, names)
}

// Path returns the directory's path.
func (d *Directory) Path() string { return d.path }

// Meta returns the directory's identity.
func (d *Directory) Meta() Meta { return d.identity.meta }

// CleanStart reports whether the previous process shut the directory down cleanly.
func (d *Directory) CleanStart() bool { return d.identity.cleanStart }

// Usage returns the capacity of the directory's file system and the free space on it, in bytes. Nothing is free while
// a quota is used up. Usage fails at once if the directory is stuck.
func (d *Directory) Usage() (total, free int64, err error) {
	if d.Stuck() {
		return 0, 0, errStuck
	}
	if total, free, err = d.fs.Usage(d.path); d.health.overQuota.Load() || d.reserve.OverQuota() {
		free = 0
	}
	return total, free, err
}

// Full reports whether the last write ran out of space. Appends are still attempted, and Full returns false again after
// an append or a test write has succeeded.
func (d *Directory) Full() bool { return d.health.full.Load() }

// Failed returns the error that took the directory offline, or nil.
func (d *Directory) Failed() error { return d.health.err() }

// Partitions lists the partitions that have a directory on disk, sorted by name.
func (d *Directory) Partitions() ([]StoredPartition, error) {
	names, err := d.fs.List(d.path)
	if err != nil {
		return nil, err
	}
	var found []StoredPartition
	for _, name := range names {
		directory, ok := strings.CutSuffix(name, "/")
		if !ok || strings.HasSuffix(directory, deletedSuffix) {
			continue
		}
		tp, ok := parsePartitionDirectory(directory)
		if !ok {
			continue
		}
		id, err := readTopicID(d.fs, path.Join(d.path, directory))
		if err != nil && !errors.Is(err, vfs.ErrNotExist) && !errors.Is(err, errBadTopicID) {
			return nil, err
		}
		found = append(found, StoredPartition{tp, id})
	}
	slices.SortFunc(found, func(a, b StoredPartition) int { return a.Compare(b.TopicPartition) })
	return found, nil
}

func parsePartitionDirectory(name string) (kafka.TopicPartition, bool) {
	i := strings.LastIndexByte(name, '-')
	if i <= 0 {
		return kafka.TopicPartition{}, false
	}
	partition, err := strconv.ParseInt(name[i+1:], 10, 32)
	if err != nil || partition < 0 {
		return kafka.TopicPartition{}, false
	}
	return kafka.TopicPartition{Topic: name[:i], Partition: int32(partition)}, true
}

// readTopicID reads partition.metadata:
//
//	version: 0
//	topic_id: AAAAAAAAAAAAAAAAAAAAAA
func readTopicID(fs vfs.FS, directory string) (kafka.TopicID, error) {
	name := path.Join(directory, topicIDFile)
	data, err := vfs.ReadFile(fs, name, 1<<20)
	if err != nil {
		return kafka.TopicID{}, err
	}
	for line := range strings.Lines(string(data)) {
		if value, ok := strings.CutPrefix(strings.TrimSpace(line), "topic_id: "); ok {
			if id, err := kafka.ParseTopicID(value); err == nil {
				return id, nil
			}
		}
	}
	return kafka.TopicID{}, fmt.Errorf("%s %w", name, errBadTopicID)
}

var errBadTopicID = errors.New("has no valid topic_id")

// Logs returns the open logs, sorted by name.
func (d *Directory) Logs() []*Log {
	d.mu.Lock()
	defer d.mu.Unlock()
	logs := make([]*Log, 0, len(d.logs))
	for _, l := range d.logs { // any order
		logs = append(logs, l)
	}
	slices.SortFunc(logs, func(a, b *Log) int { return a.tp.Compare(b.tp) })
	return logs
}

func (d *Directory) openLogs() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.logs)
}

// IsOpen reports whether a partition's log is open in this directory.
func (d *Directory) IsOpen(tp kafka.TopicPartition) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.logs[tp] != nil
}

// DeleteLog closes a log and renames its directory, so that the partition's name is immediately free. RemoveDeleted
// removes the files later. No other goroutine may write to the log.
func (d *Directory) DeleteLog(l *Log) error {
	release := l.holdSegments()
	defer release()
	d.release(l)
	return d.discard(l.tp, l.Options().FileDeleteDelayMs)
}

// release closes a log, and leaves its files where they are.
func (d *Directory) release(l *Log) {
	l.close()
	d.journal.LogDeleted(l.tp)
	d.deletions.cancel(l.path + "/")
	d.mu.Lock()
	delete(d.logs, l.tp)
	d.mu.Unlock()
}

// RemoveStray deletes a log without opening it, if it exists. The log must not be open.
func (d *Directory) RemoveStray(tp kafka.TopicPartition) error {
	if d.IsOpen(tp) {
		return fmt.Errorf("partition %s is open", tp)
	}
	d.checkpoints.forget(tp)
	if has, err := d.has(tp); !has {
		return err
	}
	return d.discard(tp, 0)
}

// discard renames the directory of a log that is not open, and schedules its removal.
func (d *Directory) discard(tp kafka.TopicPartition, delayMs int64) error {
	if d.Failed() != nil {
		return kafka.KafkaStorageError
	}
	to, shortened := d.uniqueName(tp, deletedSuffix)
	if shortened { // forgetDeleted will not recognize the name, so the checkpoints must not list the log
		if err := d.Checkpoint(); err != nil {
			return err
		}
	}
	if err := d.essential.Rename(path.Join(d.path, tp.String()), to); err != nil {
		return d.health.diskError(err)
	}
	d.spellings.free(tp)
	if err := d.fs.SyncDir(d.path); err != nil {
		return d.health.diskError(err)
	}
	d.deletions.add(deletion{name: to, directory: true, dueMs: d.runtime.Now().UnixMilli() + delayMs})
	return nil
}

// maxNameBytes is the longest name that file systems allow.
const maxNameBytes = 255

// uniqueName returns a path such as orders-0.<random>-delete. If the topic's name is too long for that, uniqueName
// truncates it and appends "~", which cannot appear in a valid topic name.
func (d *Directory) uniqueName(tp kafka.TopicPartition, suffix string) (name string, shortened bool) {
	id := newUUID(d.runtime.Rand())
	rest := fmt.Sprintf("-%d.%x%s", tp.Partition, id[:], suffix)
	if shortened = len(tp.Topic)+len(rest) > maxNameBytes; shortened {
		tp.Topic = tp.Topic[:maxNameBytes-len(rest)-1] + "~"
	}
	return path.Join(d.path, tp.Topic+rest), shortened
}

// StopRecovery interrupts the recovery of logs, which can take minutes, so that the directory can be closed quickly.
// OpenLog then returns ErrRecoveryStopped. The files of the interrupted logs stay as they are, and the next start
// recovers them.
func (d *Directory) StopRecovery() { d.stopping.Store(true) }

// Close flushes and closes all logs. If that succeeds, and no log still needs recovery, it writes Kafka's clean
// shutdown file, which lets the next start skip recovery. The caller must make sure that no log is still in use.
func (d *Directory) Close() error {
	defer d.identity.lock.Close()
	err := d.Failed()
	if err == nil {
		err = d.flushOnClose(d.Logs())
	}
	if err == nil {
		err = d.Checkpoint()
	}
	for _, l := range d.Logs() {
		l.close()
	}
	// Background tasks may still be running. They must not change files that the next process uses.
	d.checkpoints.close()
	d.prober.close()
	d.deletions.close()
	clean := err == nil && d.allRecovered()
	if closed := d.journal.Close(clean); err == nil {
		err = closed
	}
	d.identity.close()
	if err == nil && clean {
		err = writeCleanShutdownFile(d.essential, d.path)
	}
	if err != nil {
		return fmt.Errorf("log directory %s was not shut down cleanly: %w", d.path, err)
	}
	return nil
}

// allRecovered reports whether every log has been recovered since the last unclean shutdown. If some were not opened,
// the next start has to recover them, so this shutdown must not count as clean (KAFKA-15375).
func (d *Directory) allRecovered() bool {
	if d.identity.cleanStart {
		return true
	}
	found, err := d.Partitions()
	return err == nil && !slices.ContainsFunc(found, func(p StoredPartition) bool { return !d.IsOpen(p.TopicPartition) })
}
