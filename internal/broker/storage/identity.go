package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage/journal"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const (
	lockFile          = ".lock"
	metaFile          = "meta.properties"
	cleanShutdownFile = ".kafka_cleanshutdown"
	// compressedJournal is the value of "journal" for Meta.Compressed. The versions that refuse it print it, so it has the remedy.
	compressedJournal = "2: before a downgrade, start version 0.7 or later once, and stop it cleanly when it is ready"
)

var errDirectoryClosed = errors.New("the log directory is closed")

// Meta is the content of a log directory's meta.properties.
type Meta struct {
	ClusterID   string
	NodeID      kafka.NodeID
	DirectoryID kafka.TopicID // Kafka's directory.id, a UUID
	BootSeq     int64         // number of starts; incremented and synced before OpenDirectory returns
	Journal     bool          // the directory was last used by a version of Gregor that has a journal
	Compressed  bool          // its journal may have compressed records
	// Registration is as of the time when the directory was opened. Older versions of Gregor drop it.
	Registration Registration
}

// Registration is what a directory remembers of its node's registration with the controller.
type Registration struct {
	Epoch    int64  // of the last registration; 0 if it is unknown, and -1 if the directory is new or an old copy
	ShutDown bool   // the process with that epoch began a controlled shutdown
	Pending  uint64 // identifies a later attempt to register, whose outcome is unknown; 0 for none
}

// SaveRegistration stores a registration durably. Calls must not overlap. As for any other file, an error of the disk fails
// the directory.
func (d *Directory) SaveRegistration(r Registration) error {
	return d.saveMeta(func(m *Meta) { m.Registration = r })
}

func (d *Directory) saveMeta(change func(*Meta)) error {
	err := d.identity.save(change)
	if err != nil && !vfs.IsNoSpace(err) && !vfs.IsTooManyFiles(err) && !errors.Is(err, errDirectoryClosed) {
		d.health.fail(err)
	}
	return err
}

// save changes meta.properties. It fails once another process can have the directory.
func (i *identity) save(change func(*Meta)) error {
	i.saving.Lock()
	defer i.saving.Unlock()
	if i.closed {
		return errDirectoryClosed
	}
	meta := i.saved
	change(&meta)
	if err := vfs.WriteFile(i.metaFS, i.metaPath, meta.encode()); err != nil {
		return err
	}
	i.saved = meta
	i.compressed.Store(meta.Compressed)
	return nil
}

// close ends all changes of meta.properties.
func (i *identity) close() {
	i.saving.Lock()
	defer i.saving.Unlock()
	i.closed = true
}

// identity identifies the cluster and node that a log directory belongs to, and holds the lock that keeps other
// processes out. The first group of fields does not change after open.
type identity struct {
	meta       Meta
	cleanStart bool // the last process shut the directory down cleanly
	lock       io.Closer
	metaFS     vfs.FS
	metaPath   string

	compressed atomic.Bool // saved.Compressed
	saving     sync.Mutex  // held while meta.properties is written; guards the fields below
	saved      Meta
	closed     bool
}

// open locks the directory, reads or creates meta.properties, increments the boot count in it, and removes the clean
// shutdown file.
func (i *identity) open(fs vfs.FS, dir string, config DirectoryConfig, random *rand.Rand) error {
	lock, err := fs.Lock(path.Join(dir, lockFile))
	if err != nil {
		return err
	}
	i.lock = lock
	if err = i.loadMeta(fs, dir, config, random); err == nil {
		err = i.removeCleanShutdownFile(fs, dir)
	}
	if err != nil {
		lock.Close()
	}
	return err
}

// CheckUnlocked returns vfs.ErrLocked if another process is using the log directory.
func CheckUnlocked(fs vfs.FS, dir string) error {
	lock, err := fs.Lock(path.Join(dir, lockFile))
	if err != nil {
		return err
	}
	return lock.Close()
}

// InUse reports whether a process has opened a directory of the real disk. It does not disturb one that is starting.
func InUse(dir string) bool { return vfs.Locked(path.Join(dir, lockFile)) }

func (i *identity) loadMeta(fs vfs.FS, dir string, config DirectoryConfig, random *rand.Rand) error {
	meta, exists, err := ReadMeta(fs, dir)
	if err != nil {
		return err
	}
	if !exists {
		if err := refuseForeignData(fs, dir); err != nil {
			return err
		}
		if err := createCheckpointFiles(fs, dir); err != nil {
			return err
		}
		meta = Meta{ClusterID: config.ClusterID, NodeID: config.NodeID, DirectoryID: newUUID(random), Registration: Registration{Epoch: -1}}
	}
	if config.ClusterID != "" && meta.ClusterID != "" && config.ClusterID != meta.ClusterID {
		return fmt.Errorf("it belongs to cluster %q, not %q: %w", meta.ClusterID, config.ClusterID, kafka.InconsistentClusterID)
	}
	if meta.ClusterID == "" {
		meta.ClusterID = config.ClusterID
	}
	if config.NodeID != meta.NodeID {
		return fmt.Errorf("it belongs to node %d, not %d", meta.NodeID, config.NodeID)
	}
	if exists && !meta.Journal {
		// An older version of Gregor, which ignores the journal, has used the directory, so the journal may conflict
		// with the changes that version made.
		if err := journal.Discard(fs, dir); err != nil {
			return err
		}
	}
	meta.BootSeq++
	meta.Journal = true
	i.meta, i.metaFS, i.metaPath = meta, fs, path.Join(dir, metaFile)
	return i.save(func(m *Meta) { *m = meta })
}

// refuseForeignData returns an error if a directory without meta.properties has subdirectories. Such a directory is not
// new: probably the wrong disk is mounted.
func refuseForeignData(fs vfs.FS, dir string) error {
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		isExpected := name == "lost+found/" || name == reserveFile+vfs.SubvolumeSuffix+"/"
		if strings.HasSuffix(name, "/") && !isExpected {
			return fmt.Errorf("%s is missing, but the directory contains %s: check that the right disk is mounted", metaFile, name)
		}
	}
	return nil
}

// removeCleanShutdownFile removes the clean shutdown file, and sets cleanStart if there was one. It runs before any log
// is loaded, so that any later crash is recognized as an unclean shutdown (KAFKA-10471).
func (i *identity) removeCleanShutdownFile(fs vfs.FS, dir string) error {
	switch err := fs.Remove(path.Join(dir, cleanShutdownFile)); {
	case err == nil:
		i.cleanStart = true
	case !errors.Is(err, vfs.ErrNotExist):
		return err
	}
	return fs.SyncDir(dir)
}

func writeCleanShutdownFile(fs vfs.FS, dir string) error {
	return vfs.WriteFile(fs, path.Join(dir, cleanShutdownFile), []byte("version=0\n"))
}

// ReadMeta reads a directory's meta.properties without opening the directory. ok is false if the file does not exist.
func ReadMeta(fs vfs.FS, dir string) (m Meta, ok bool, err error) {
	data, err := vfs.ReadFile(fs, path.Join(dir, metaFile), 1<<20)
	if errors.Is(err, vfs.ErrNotExist) {
		return Meta{}, false, nil
	}
	if err != nil {
		return Meta{}, false, err
	}
	if m, err = parseMeta(data); err != nil {
		return m, false, fmt.Errorf("%s: %w", metaFile, err)
	}
	return m, true, nil
}

func (m Meta) encode() []byte {
	text := fmt.Appendf(nil, "version=1\ncluster.id=%s\nnode.id=%d\ndirectory.id=%s\nboot.seq=%d\n",
		m.ClusterID, m.NodeID, m.DirectoryID, m.BootSeq)
	if m.Compressed {
		text = append(text, "journal="+compressedJournal+"\n"...)
	} else if m.Journal {
		text = append(text, "journal=1\n"...)
	}
	if r := m.Registration; r != (Registration{}) {
		text = fmt.Appendf(text, "registration=%d %t %d\n", r.Epoch, r.ShutDown, r.Pending)
	}
	return text
}

func parseMeta(data []byte) (Meta, error) {
	m := Meta{NodeID: kafka.NoNode}
	for line := range strings.Lines(string(data)) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		key, value, _ := strings.Cut(line, "=")
		var err error
		switch key {
		case "version":
			if value != "1" {
				err = fmt.Errorf("unsupported version %q", value)
			}
		case "cluster.id":
			m.ClusterID = value
		case "node.id":
			var id int64
			id, err = strconv.ParseInt(value, 10, 32)
			m.NodeID = kafka.NodeID(id)
		case "directory.id":
			m.DirectoryID, err = kafka.ParseTopicID(value)
		case "boot.seq":
			m.BootSeq, err = strconv.ParseInt(value, 10, 64)
		case "registration":
			_, err = fmt.Sscan(value, &m.Registration.Epoch, &m.Registration.ShutDown, &m.Registration.Pending)
		case "journal":
			version, _, _ := strings.Cut(value, ":")
			m.Journal, m.Compressed = true, version == "2"
			if version != "1" && !m.Compressed {
				err = fmt.Errorf("unsupported journal version %q", value)
			}
		}
		if err != nil {
			return m, err
		}
	}
	if m.NodeID == kafka.NoNode || m.DirectoryID.IsZero() {
		return m, errors.New("node.id or directory.id is missing")
	}
	return m, nil
}

// newUUID returns a random (version 4) UUID.
func newUUID(random *rand.Rand) (id kafka.TopicID) {
	binary.BigEndian.PutUint64(id[:8], random.Uint64())
	binary.BigEndian.PutUint64(id[8:], random.Uint64())
	id[6] = id[6]&0x0f | 0x40
	id[8] = id[8]&0x3f | 0x80
	return id
}
