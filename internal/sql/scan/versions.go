package scan

// The versions of a table's keys lie in shards, by the hashes of the keys. If they outgrow their memory, the last shards are dropped, and
// the query reads the topic again for those once it has passed on the rows of the others. So a count, a top 10 or a first page needs no
// memory for the whole table. Each key still has all its records in one read.

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

const (
	shardBits = 6
	shards    = 1 << shardBits
)

// version is what one record says about its key.
type version struct {
	position
	time      int64
	row       []byte
	recordKey []byte // only with a declared key
	encoding  uint32 // a hash of the bytes of the record's key, or 0 if those are its identity
	isDeleted bool
	trouble
}

// trouble is what keeps a row from being passed on. Few have any.
type trouble struct {
	misfit error
	doubts []string // shared
}

func (t trouble) exists() bool { return t.misfit != nil || t.doubts != nil }

func (t trouble) size() int {
	const misfitSize = 400
	if t.misfit != nil {
		return entrySize + misfitSize
	}
	return entrySize
}

// tiesWith reports whether two versions differ, and nothing but the numbers of their partitions orders them.
func (v *version) tiesWith(other *version) bool {
	return v.time == other.time && v.partition != other.partition && (!bytes.Equal(v.row, other.row) || v.isDeleted != other.isDeleted)
}

// isRecoded reports whether the records of two versions have one key, in two encodings.
func (v *version) isRecoded(other *version) bool {
	return v.encoding != other.encoding && bytes.Equal(v.recordKey, other.recordKey)
}

// The flags of a packed version, below its partition.
const (
	deletedFlag = 1 << iota
	troubleFlag
	flagBits = iota
)

func (v *version) append(b []byte) []byte {
	head := uint64(v.partition) << flagBits
	if v.isDeleted {
		head |= deletedFlag
	}
	if v.exists() {
		head |= troubleFlag
	}
	for _, n := range [...]uint64{head, uint64(v.offset), uint64(v.time), uint64(v.encoding)} {
		b = binary.AppendUvarint(b, n)
	}
	return append(appendText(b, v.recordKey), v.row...)
}

// shard has the versions of some keys: the last of each partition, or else their history.
type shard struct {
	mu           sync.Mutex
	byKey        packedMap
	troubles     map[position]trouble
	troubleBytes int
	isDropped    bool

	list   []version // these two are for put
	buffer []byte
}

func (s *shard) size() int { return s.byKey.size() + s.troubleBytes }

// unpack returns a version whose texts lie in the shard.
func (s *shard) unpack(packed []byte) version {
	var n [4]uint64
	for i := range n {
		n[i], packed = cutNumber(packed)
	}
	v := version{position: position{int32(n[0] >> flagBits), int64(n[1])}, time: int64(n[2]), encoding: uint32(n[3])}
	v.recordKey, v.row = cutText(packed)
	if v.isDeleted = n[0]&deletedFlag != 0; n[0]&troubleFlag != 0 {
		v.trouble = s.troubles[v.position]
	}
	return v
}

// put reports whether the key has had another encoding. The caller holds s.mu.
func (s *shard) put(key []byte, v *version, keepsHistory bool) (isRecoded bool) {
	s.list = s.list[:0]
	for packed := range s.byKey.values(s.byKey.list(key)) {
		if s.list = append(s.list, s.unpack(packed)); keepsHistory { // a history can be long
			break
		}
	}
	isRecoded = len(s.list) > 0 && v.isRecoded(&s.list[0])
	i := slices.IndexFunc(s.list, func(other version) bool { return other.partition == v.partition })
	switch {
	case i < 0 || keepsHistory:
		s.buffer = v.append(s.buffer[:0])
		s.byKey.add(key, s.buffer)
	case s.list[i].offset < v.offset:
		s.forgetTrouble(&s.list[i])
		s.list[i] = *v
		s.replace(key, s.list)
	default:
		return isRecoded
	}
	s.keepTrouble(v)
	return isRecoded
}

// replace packs all versions first, since they may lie in the entries that it replaces.
func (s *shard) replace(key []byte, list []version) {
	ends := make([]int, 0, 1)
	s.buffer = s.buffer[:0]
	for i := range slices.Backward(list) {
		s.buffer = list[i].append(s.buffer)
		ends = append(ends, len(s.buffer))
	}
	s.byKey.replace(key, s.buffer[:ends[0]])
	for i, end := range ends[1:] {
		s.byKey.add(key, s.buffer[ends[i]:end])
	}
}

func (s *shard) keepTrouble(v *version) {
	if !v.exists() {
		return
	}
	if s.troubles == nil {
		s.troubles = map[position]trouble{}
	}
	s.troubles[v.position], s.troubleBytes = v.trouble, s.troubleBytes+v.trouble.size()
}

func (s *shard) forgetTrouble(v *version) {
	if v.exists() {
		delete(s.troubles, v.position)
		s.troubleBytes -= v.trouble.size()
	}
}

// versions has the records of a table that can still matter, from one read of its topic.
type versions struct {
	keepsHistory bool
	isOrdered    bool       // the records of each partition come in order
	filter       *expr.Expr // may be nil
	what         string
	memory       *budget
	share        int64 // of the memory. The rest is for the operators that take the rows.
	used         atomic.Int64

	shards     [shards]shard
	first      int
	end        atomic.Int32 // of the shards that it keeps
	tombstones shard        // by their record keys, if another key is declared
	hasRecoded atomic.Bool

	mu sync.Mutex // guards the lowering of end, and the rest
	// These are for a table that DoubtsKeys.
	marks  map[int32]tables.KeyMap // by partition
	owners map[string][]byte       // the primary key of each record key
}

func (r *run) newVersions(of *reading, first int) *versions {
	s := of.source
	all := &versions{keepsHistory: s.Join != nil && s.Join.AsOf != nil, isOrdered: of.isOrdered, first: first,
		what: "finding the current rows of " + s.Table.Name, memory: r.memory, share: r.memory.available() / 4 * 3,
		marks: map[int32]tables.KeyMap{}, owners: map[string][]byte{}}
	if all.end.Store(shards); !all.keepsHistory && !all.isOrdered { // an update in order can need the row before it
		all.filter = of.filter
	}
	return all
}

// isPartial reports whether some keys are left to other reads.
func (all *versions) isPartial() bool { return all.first > 0 || all.end.Load() < shards }

// shardOf returns nil for such a key.
func (all *versions) shardOf(key []byte) *shard {
	if i := int(maphash.Bytes(keySeed, key) >> (64 - shardBits)); i >= all.first && i < int(all.end.Load()) {
		return &all.shards[i]
	}
	return nil
}

// put does nothing if the shard is nil.
func (all *versions) put(s *shard, key []byte, v *version) error {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	before := s.size()
	if !s.isDropped && s.put(key, v, all.keepsHistory) {
		all.hasRecoded.Store(true)
	}
	grown := s.size() - before
	s.mu.Unlock()
	return all.take(grown)
}

// take counts bytes, which can be negative, and drops shards if they are too many. A history stays whole, since its join keeps it anyway.
func (all *versions) take(bytes int) error {
	if bytes == 0 {
		return nil
	}
	all.count(bytes)
	if all.used.Load() > all.share && !all.keepsHistory {
		all.mu.Lock()
		for all.used.Load() > all.share && int(all.end.Load()) > all.first+1 {
			all.drop(&all.shards[all.end.Add(-1)])
		}
		all.mu.Unlock()
	}
	return all.memory.check(all.what)
}

func (all *versions) count(bytes int) {
	all.used.Add(int64(bytes))
	all.memory.used.Add(int64(bytes))
}

func (all *versions) drop(s *shard) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all.count(-s.size())
	s.byKey, s.troubles, s.troubleBytes, s.list, s.isDropped = packedMap{}, nil, 0, nil, true
}

// release gives back all memory. No worker may use the versions any more.
func (all *versions) release() { all.count(-int(all.used.Load())) }

// latest returns the last version that a partition has had for a key.
func (all *versions) latest(key []byte, partition int32) (_ version, isFound bool) {
	s := all.shardOf(key)
	if s == nil {
		return version{}, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for packed := range s.byKey.values(s.byKey.list(key)) {
		if v := s.unpack(packed); v.partition == partition {
			v.row = bytes.Clone(v.row)
			return v, true
		}
	}
	return version{}, false
}
