package simulation

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Mutant is a deliberately planted bug, used to test that the simulation finds it. It changes the disks, the
// configuration or the requests that nodes receive, so production code needs no hooks for it.
type Mutant struct {
	Name string
	Doc  string
	// First is a seed that found the bug when the mutant was written. Later changes to the simulation can change what
	// this seed does. The test therefore tries up to Seeds seeds, beginning with First, until one finds the bug.
	First, Seeds uint64
	Nodes        int
	// Fault is the only kind of fault in the run, for a bug that random faults rarely reveal. It may be nil.
	Fault func(*injector)
	// Disk changes what the disks of all hosts do.
	Disk *DiskBug
	// Config overrides the configuration of all nodes.
	Config config.Static
	// ClientRequest changes a request from a client to a node. The frame begins with the size of the request.
	ClientRequest func(frame []byte) []byte
	// NodeRequest changes a request from one node to another.
	NodeRequest func(request kmsg.Request)
	// Shares is set if the run needs a share group. Acknowledge changes a request from one of its members.
	Shares      bool
	Acknowledge func(*kmsg.ShareAcknowledgeRequest)
	// Compresses is set if the run needs journals that compress.
	Compresses bool
	// Timed is set if the run needs a topic with timed delivery.
	Timed bool
	// Directories is set if the run needs several log directories.
	Directories bool
	// Bucket is set if the run needs a bucket. Upload runs when a leader asks the controller to commit an object. NoPause
	// lets high watermarks rise during a cut.
	Bucket, NoPause bool
	Upload          func(*process, *metadata.TierChange)
	// Overtaken restarts each leader whose commit is late. Random faults rarely hit that moment.
	Overtaken bool
	// NoGuard hides the bucket epochs of the cluster from its older copies.
	NoGuard bool
	// Linked makes the run one with a link, and changes its destination once that has the topics.
	Linked func(*simulation)
	// Index makes the run one with a key index, and returns its bug.
	Index func() indexBug
	// Opinion makes the run one with Features.Expiry, and changes what nodes hear of each other's clocks and settings.
	Opinion opinionBug
	// Trash makes the run one with Features.Trash.
	Trash *TrashBug
	// Address adds a fault of addresses to the run, and breaks a check of who answers at them.
	Address *AddressBug
	// Balance makes the run one of automatic placement.
	Balance bool
	// Unequal makes the run one with Features.Unequal.
	Unequal bool
	// Defaults makes the run one with Features.Defaults.
	Defaults bool
	// Backoff keeps a follower that a leader has removed out of the ISR for ten seconds, whatever happens.
	Backoff bool
}

// bug returns the Mutant whose bug is planted, or nil. What only shapes the scenario uses Options.Mutant, so that the control
// has it too.
func (s *simulation) bug() *Mutant {
	if s.options.Control {
		return nil
	}
	return s.options.Mutant
}

// Mutants lists all planted bugs.
var Mutants = slices.Concat(addressMutants, compressionMutants, diskLossMutants, otherMutants, trashMutants, writebackMutants)

var otherMutants = []Mutant{
	{
		Name: "last-is-slow", Doc: "leaders do not wait for a follower that is a little slower", First: 1, Seeds: 20, Nodes: 3,
		Unequal: true, Config: config.Static{"replica.slow.evict.ms": "20"},
	},
	{
		Name: "needed-follower-held-out", Doc: "a follower's backoff applies although the ISR is too small", First: 15, Seeds: 40, Nodes: 3,
		Unequal: true, Backoff: true, Fault: (*injector).loseFollowersInTurn,
	},
	{
		Name: "fast-clock-trusted", Doc: "a node deletes by its own clock", First: 36, Seeds: 40, Nodes: 3,
		Opinion: trustOwnClock(+1),
	},
	{
		Name: "slow-clock-trusted", Doc: "a leader stamps records with its own clock", First: 21, Seeds: 40, Nodes: 3,
		Opinion: trustOwnClock(-1),
	},
	{
		Name: "own-settings-trusted", Doc: "a node deletes by its own retention", First: 1, Seeds: 40, Nodes: 3,
		Opinion: trustOwnSettings,
	},
	{
		Name: "dead-node-vetoes", Doc: "a dead node's retention holds for ever", First: 7, Seeds: 40, Nodes: 3,
		Opinion: hearTheDead,
	},
	{
		Name: "racks-ignored", Doc: "replicas and voters are placed without regard to racks",
		First: 1, Seeds: 40, Nodes: 6, Balance: true, Config: config.Static{"broker.rack": ""},
	},
	{
		Name: "no-repair", Doc: "the replicas of a lost node are not replaced",
		First: 11, Seeds: 40, Nodes: 6, Balance: true, Config: config.Static{"replica.repair.delay.ms": "-1"},
	},
	{
		Name: "traffic-ignored", Doc: "leaders do not follow the traffic",
		First: 5, Seeds: 40, Nodes: 6, Balance: true, Config: config.Static{"auto.leader.rebalance.min.bytes.per.second": "1000000000"},
	},
	{
		Name: "ack-before-sync", Doc: "neither the journal nor log files are synced", First: 2, Seeds: 20, Nodes: 1,
		Disk: &DiskBug{SkipSync: func(name string) bool { return isJournal(name) || strings.HasSuffix(name, ".log") }},
	},
	{
		Name: "journal-reused-before-sync", Doc: "the journal is synced, but log files are not", First: 3, Seeds: 50, Nodes: 1,
		Disk: &DiskBug{SkipSync: func(name string) bool { return strings.HasSuffix(name, ".log") }},
	},
	{
		Name: "ack-before-journal-sync", Doc: "log files are synced, but the journal is not", First: 2, Seeds: 50, Nodes: 1,
		Disk: &DiskBug{SkipSync: isJournal},
	},
	{
		Name: "journal-stale-frame", Doc: "a reused journal block is read as new", First: 26, Seeds: 100, Nodes: 1,
		Disk: &DiskBug{StaleIsNew: true},
	},
	{
		Name: "journal-keeps-truncated", Doc: "recovery replays records that were truncated", First: 778, Seeds: 600, Nodes: 3,
		Disk: &DiskBug{KeepTruncated: true},
	},
	{
		Name: "ack-before-commit", Doc: "acks=all works like acks=1", First: 14, Seeds: 100, Nodes: 1,
		ClientRequest: replaceAcksAll,
	},
	{
		Name: "metadata-before-sync", Doc: "the metadata log is not synced", First: 2, Seeds: 20, Nodes: 1,
		Disk: &DiskBug{SkipSync: func(name string) bool { return strings.Contains(name, "/metadata/wal") }},
	},
	{
		Name: "no-directory-sync", Doc: "directories are not synced", First: 1, Seeds: 20, Nodes: 1,
		Disk: &DiskBug{SkipSyncDir: true},
	},
	{
		Name: "sync-errors-ignored", Doc: "a failed sync counts as successful", First: 37, Seeds: 200, Nodes: 1,
		Disk: &DiskBug{IgnoreSyncErrors: true},
	},
	{
		Name: "no-idempotence", Doc: "batches have no sequence numbers", First: 2, Seeds: 50, Nodes: 1,
		ClientRequest: removeProducerID,
	},
	{
		Name: "release-accepts", Doc: "a share group treats released records as accepted", First: 3, Seeds: 20,
		Nodes: 1, Shares: true,
		Acknowledge: acceptReleased,
	},
	{
		Name: "share-state-lost", Doc: "the share coordinator stores only start offsets", First: 8, Seeds: 100,
		Nodes: 3, Shares: true,
		NodeRequest: removeStateBatches,
	},
	{
		Name: "delay-rounded", Doc: "due times are rounded down to 100 ms", First: 1, Seeds: 20, Nodes: 1, Timed: true,
		ClientRequest: editDueTimes(func(digits []byte) { copy(digits[11:], "00") }),
	},
	{
		Name: "delay-forgotten", Doc: "one in a hundred delayed records is not released", First: 5, Seeds: 20, Nodes: 1,
		Timed: true,
		ClientRequest: editDueTimes(func(digits []byte) {
			if string(digits[11:]) == "00" {
				digits[3] = '8' // nine days later
			}
		}),
	},
	{
		Name: "move-before-sync", Doc: "a replica moves to another directory before its copy is synced", First: 1,
		Seeds: 20,
		Nodes: 1, Directories: true,
		Disk: &DiskBug{SkipSync: func(name string) bool { return strings.Contains(name, "-future/0") }},
	},
	{
		Name: "read-uncommitted", Doc: "records count as committed before they are on disk", First: 2, Seeds: 20, Nodes: 1,
		Config: config.Static{"log.ack.durability": "memory"},
	},
	{
		Name: "followers-lie", Doc: "followers report records as durable before they are on disk", First: 8, Seeds: 30, Nodes: 3,
		NodeRequest: reportAllDurable, Fault: (*injector).failOverToUnsyncedLogs,
	},
	{
		Name: "missed-wakeup", Doc: "a new record does not end the wait of a fetch in a session", First: 1, Seeds: 20, Nodes: 3,
		ClientRequest: ignoreWakeups,
	},
	{
		Name: "hang-unreported", Doc: "heartbeats do not name hung disks", First: 58, Seeds: 100, Nodes: 3,
		NodeRequest: hideHungDisks,
	},
	{
		Name: "slowness-unreported", Doc: "the controller takes slow disks for fast ones", First: 91, Seeds: 200, Nodes: 3,
		NodeRequest: hideSlowDisks,
	},
	{
		Name: "no-divergence", Doc: "followers do not report the epoch of their last record", First: 39, Seeds: 50, Nodes: 3,
		NodeRequest: removeLastFetchedEpoch,
	},
	{
		Name: "unclean-elections", Doc: "replicas that lack records can become leaders", First: 716, Seeds: 300, Nodes: 3,
		Config: config.Static{"unclean.leader.election.enable": "true"},
	},
	{
		Name: "no-truncation", Doc: "files are never truncated, so torn writes remain", First: 125, Seeds: 200, Nodes: 1,
		Disk: &DiskBug{SkipTruncate: true},
	},
	{
		Name: "offsets-aborted", Doc: "offsets of committed transactions are lost", First: 49, Seeds: 50, Nodes: 3,
		NodeRequest: abortOffsets,
	},
	{
		Name: "aborts-commit", Doc: "aborted transactions get commit markers", First: 2, Seeds: 50, Nodes: 3,
		NodeRequest: commitAlways,
	},
	{
		Name: "no-revocation", Doc: "the coordinator does not wait for members to give up partitions", First: 99, Seeds: 100, Nodes: 1,
		ClientRequest: removeOwnedPartitions,
	},
	{
		Name: "stale-upload", Doc: "the controller accepts the upload of a former leader", First: 159, Seeds: 300, Nodes: 3,
		Bucket: true, Upload: passAsCurrent, Overtaken: true,
	},
	{
		Name: "delete-before-commit", Doc: "local records go before their upload is committed", First: 13, Seeds: 50, Nodes: 3,
		Bucket: true, Upload: releaseAtOnce,
	},
	{
		Name: "cut-without-pause", Doc: "high watermarks go on rising during a cut", First: 38, Seeds: 200, Nodes: 3,
		Bucket: true, NoPause: true, Fault: (*injector).backUpOften,
	},
	{
		Name: "unguarded-copy", Doc: "an older copy of the cluster takes itself for the bucket's owner", First: 2, Seeds: 50, Nodes: 1,
		Bucket: true, NoGuard: true,
	},
	{
		Name: "producer-ids-collide", Doc: "a promoted topic remembers the producers of its source", First: 21, Seeds: 50, Nodes: 3,
		Linked: rememberProducers,
	},
	{
		Name: "stale-index", Doc: "a new leader's key index lacks what it has copied as a follower", First: 1, Seeds: 50, Nodes: 3,
		Index: skipOnFollowers,
	},
	{
		Name: "uncommitted-unchecked", Doc: "conditions are checked only against committed records", First: 1, Seeds: 50, Nodes: 3,
		Index: hideUncommitted,
	},
}

// DiskBug makes disk operations report success even though they fail or have no effect.
type DiskBug struct {
	SkipSync            func(name string) bool
	SkipSyncDir         bool
	SkipSyncOfDir       func(name string) bool
	KeepRenamed         func(name string) bool // renaming it has no effect until the last fault
	SkipTruncate        bool
	IgnoreSyncErrors    bool
	KeepTruncated       bool // journal entries that make recovery ignore earlier records have no effect
	StaleIsNew          bool // a frame from the last use of a journal file appears as the newest frame
	SkipSyncOfMark      bool // a directory is not synced after its meta.properties is marked for compression
	TrustCache          bool // no read bypasses the cache, and a segment gets no bytes that the cache has already
	TrashIgnoresNoSpace bool // a sync for the trash that fails for lack of space leaves the directory online
}

func isJournal(name string) bool { return strings.HasSuffix(name, ".journal") }

// syncResult returns the result of a sync. With IgnoreSyncErrors, it hides the errors of a broken disk, but not the
// error that is returned after the simulated process has been killed.
func (b *DiskBug) syncResult(err error) error {
	if b.IgnoreSyncErrors && errors.Is(err, errIO) {
		return nil
	}
	if b.TrashIgnoresNoSpace && vfs.IsNoSpace(err) && calledByTrash() {
		return nil
	}
	return err
}

// buggyFS is a disk with a DiskBug.
type buggyFS struct {
	vfs.FS
	bug *DiskBug
}

func (fs *buggyFS) Create(name string) (vfs.File, error) { return fs.wrap(fs.FS.Create(name)) }
func (fs *buggyFS) Open(name string) (vfs.File, error)   { return fs.wrap(fs.FS.Open(name)) }

func (fs *buggyFS) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &buggyFile{f, fs.bug}, nil
}

func (fs *buggyFS) SyncDir(name string) error {
	if fs.bug.SkipSyncDir || fs.skipsSyncOfMark(name) {
		return nil
	}
	return fs.bug.syncResult(fs.FS.SyncDir(name))
}

func (fs *buggyFS) SyncDirs(names []string) error {
	if fs.bug.SkipSyncDir {
		return nil
	}
	if skip := fs.bug.SkipSyncOfDir; skip != nil {
		names = slices.DeleteFunc(slices.Clone(names), skip)
	}
	return fs.bug.syncResult(fs.FS.SyncDirs(names))
}

func (fs *buggyFS) Rename(from, to string) error {
	if keep := fs.bug.KeepRenamed; keep != nil && keep(from) && !fs.FS.(*processFS).process.sim.healing {
		return nil
	}
	return fs.FS.Rename(from, to)
}

func (fs *buggyFS) SyncFiles(files []vfs.File) error {
	var synced []vfs.File
	for _, f := range files {
		if fs.bug.SkipSync == nil || !fs.bug.SkipSync(f.Name()) {
			synced = append(synced, f.(*buggyFile).File)
		}
	}
	return fs.bug.syncResult(fs.FS.SyncFiles(synced))
}

type buggyFile struct {
	vfs.File
	bug *DiskBug
}

// WriteAt writes p. Some journal frames make recovery ignore the earlier records of a partition. With
// KeepTruncated, WriteAt changes these frames so that recovery ignores nothing.
func (f *buggyFile) WriteAt(p []byte, offset int64) (int, error) {
	const entry, position, upTo = 52, 52 + 28, 52 + 40 // in a frame; see docs/internals/formats/log.md
	if f.bug.TrustCache && strings.HasSuffix(f.Name(), ".log") && f.cacheHolds(p, offset) {
		return len(p), nil
	}
	if f.bug.KeepTruncated && isJournal(f.Name()) && string(p[:4]) == "gjf1" && int64(binary.BigEndian.Uint64(p[position:])) == -1 {
		p = slices.Clone(p)
		binary.BigEndian.PutUint64(p[upTo:], 0)
		entries := binary.BigEndian.Uint32(p[40:])
		binary.BigEndian.PutUint32(p[4:], crc32.Checksum(p[8:entry+entries], crc32.MakeTable(crc32.Castagnoli)))
	}
	return f.File.WriteAt(p, offset)
}

// ReadAt reads p. With StaleIsNew, a frame that is older than the first one in its file gets the highest number.
func (f *buggyFile) ReadAt(p []byte, offset int64) (int, error) {
	const number, first, entriesLength, entry = 8, 32, 40, 52 // in a frame
	n, err := f.File.ReadAt(p, offset)
	if !f.bug.StaleIsNew || !isJournal(f.Name()) || n < entry || string(p[:4]) != "gjf1" {
		return n, err
	}
	var head [entry]byte
	_, _ = f.File.ReadAt(head[:], 0)
	own, end := binary.BigEndian.Uint64(p[number:]), entry+int(binary.BigEndian.Uint32(p[entriesLength:]))
	if own < binary.BigEndian.Uint64(head[number:]) && end <= n {
		binary.BigEndian.PutUint64(p[number:], own+1<<32)
		binary.BigEndian.PutUint64(p[first:], own+1<<32)
		binary.BigEndian.PutUint32(p[4:], crc32.Checksum(p[8:end], crc32.MakeTable(crc32.Castagnoli)))
	}
	return n, err
}

func (f *buggyFile) Sync() error {
	if f.bug.SkipSync != nil && f.bug.SkipSync(f.Name()) {
		return nil
	}
	return f.bug.syncResult(f.File.Sync())
}

func (f *buggyFile) Truncate(size int64) error {
	if f.bug.SkipTruncate {
		return nil
	}
	return f.File.Truncate(size)
}

// produceBody returns where the body of a produce request begins in a frame, and 0 for any other request.
func produceBody(frame []byte) (h wire.Header, body int) {
	h, err := wire.ParseHeader(frame[4:])
	if err != nil || h.Key != wire.KeyProduce {
		return h, 0
	}
	return h, len(frame) - len(h.Body)
}

// replaceAcksAll replaces acks=all with acks=1. It works only for requests without a transactional id.
func replaceAcksAll(frame []byte) []byte {
	h, body := produceBody(frame)
	if body == 0 {
		return frame
	}
	at := body + 2
	if h.Version >= 9 {
		at = body + 1
	}
	if int16(binary.BigEndian.Uint16(frame[at:])) == -1 {
		binary.BigEndian.PutUint16(frame[at:], 1)
	}
	return frame
}

// reportAllDurable makes followers report everything as durable.
func reportAllDurable(request kmsg.Request) {
	switch r := request.(type) {
	case *wire.ProgressRequest:
		for i := range r.Partitions {
			r.Partitions[i].Durable = 1 << 40
		}
	case *kmsg.FetchRequest:
		for i := range r.Topics {
			for j := range r.Topics[i].Partitions {
				r.Topics[i].Partitions[j].UnknownTags.Set(wire.DurableOffsetTag, binary.BigEndian.AppendUint64(nil, 1<<40))
			}
		}
	}
}

// abortOffsets turns commit markers for the group metadata topic into abort markers.
func abortOffsets(request kmsg.Request) {
	if r, ok := request.(*kmsg.WriteTxnMarkersRequest); ok {
		for i := range r.Markers {
			if m := &r.Markers[i]; len(m.Topics) == 1 && m.Topics[0].Topic == kafka.GroupMetadataTopic {
				m.Committed = false
			}
		}
	}
}

// commitAlways turns every marker into a commit marker.
func commitAlways(request kmsg.Request) {
	if r, ok := request.(*kmsg.WriteTxnMarkersRequest); ok {
		for i := range r.Markers {
			r.Markers[i].Committed = true
		}
	}
}

// removeOwnedPartitions makes members that use the consumer protocol report that they own no partitions.
func removeOwnedPartitions(frame []byte) []byte {
	h, err := wire.ParseHeader(frame[4:])
	if err != nil || h.Key != kmsg.ConsumerGroupHeartbeat.Int16() {
		return frame
	}
	request, err := wire.Decode(h.Key, h.Version, h.Body)
	if err != nil {
		return frame
	}
	heartbeat := request.(*kmsg.ConsumerGroupHeartbeatRequest)
	heartbeat.Topics = heartbeat.Topics[:0]
	return wire.AppendRequest(nil, h.Correlation, string(h.ClientID), heartbeat)
}

// removeLastFetchedEpoch removes the field that a leader uses to detect that a follower's log has diverged.
func removeLastFetchedEpoch(request kmsg.Request) {
	if r, ok := request.(*kmsg.FetchRequest); ok {
		for i := range r.Topics {
			for j := range r.Topics[i].Partitions {
				r.Topics[i].Partitions[j].LastFetchedEpoch = -1
			}
		}
	}
}

// removeProducerID removes the producer id, epoch and sequence number from all batches.
func removeProducerID(frame []byte) []byte {
	return editBatches(frame, func(batch []byte) {
		if record.Batch(batch).Transactional() {
			return // the node would refuse it, which is not the planted bug
		}
		const producerID, sequenceEnd = 43, 57 // offsets in a batch
		for i := producerID; i < sequenceEnd; i++ {
			batch[i] = 0xff
		}
	})
}

// editDueTimes returns a function that changes the 13 digits of each deliver-at header in a request.
func editDueTimes(edit func(digits []byte)) func(frame []byte) []byte {
	return func(frame []byte) []byte {
		return editBatches(frame, func(batch []byte) {
			if bytes.Contains(batch, []byte(kafka.ExpiresAt)) {
				return // the node would refuse a record that expires before it is due, which is not the planted bug
			}
			for _, rest := range bytes.Split(batch, []byte(kafka.DeliverAt))[1:] {
				edit(rest[1:14])
			}
		})
	}
}

// editBatches changes the batches of a produce request in place.
func editBatches(frame []byte, edit func(batch []byte)) []byte {
	h, body := produceBody(frame)
	if body == 0 {
		return frame
	}
	produce, err := wire.ParseProduce(h.Version, frame[body:])
	if err != nil {
		return frame
	}
	for {
		if _, ok := produce.NextTopic(); !ok {
			return frame
		}
		for {
			_, records, ok := produce.NextPartition()
			if !ok {
				break
			}
			edit(records)
			record.Batch(records).UpdateCRC()
		}
	}
}

func acceptReleased(request *kmsg.ShareAcknowledgeRequest) {
	for _, p := range request.Topics[0].Partitions {
		for _, b := range p.AcknowledgementBatches {
			if b.AcknowledgeTypes[0] == releaseRecord {
				b.AcknowledgeTypes[0] = acceptRecord
			}
		}
	}
}

func removeStateBatches(request kmsg.Request) {
	if write, ok := request.(*kmsg.WriteShareGroupStateRequest); ok {
		write.Topics[0].Partitions[0].StateBatches = nil
	}
}
