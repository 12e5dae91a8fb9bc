// Package tier writes and reads the objects of tiered partitions.
//
// An object is a sequence of chunks, which hold a log's batches unchanged, and then an index. Each of these parts is
// sealed on its own, so a read downloads and checks only the chunk that it needs. Package archive decides what is
// uploaded and deleted; see its DESIGN.md.
package tier

import (
	"encoding/binary"
	"fmt"
	"sort"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Directory holds the objects in a cluster's part of the bucket.
const Directory = "tiered/"

const nameFormat = Directory + "%x/%d/%020d-%d-%016x"

// TopicDirectory holds the objects of a topic.
func TopicDirectory(id kafka.TopicID) string { return fmt.Sprintf(Directory+"%x/", id[:]) }

// PartitionDirectory holds the objects of a partition.
func PartitionDirectory(p metadata.PartitionID) string {
	return fmt.Sprintf("%s%d/", TopicDirectory(p.Topic), p.Partition)
}

// Name returns the name of an object.
func Name(p metadata.PartitionID, o metadata.Object) string {
	return fmt.Sprintf(nameFormat, p.Topic[:], p.Partition, o.Base, o.Version, o.ID)
}

// ParseName undoes Name. It sets only the object's Base, Version and ID.
func ParseName(name string) (p metadata.PartitionID, o metadata.Object, ok bool) {
	var topic []byte
	_, err := fmt.Sscanf(name, nameFormat, &topic, &p.Partition, &o.Base, &o.Version, &o.ID)
	copy(p.Topic[:], topic)
	return p, o, err == nil && Name(p, o) == name
}

// Traffic counts one kind of request to the bucket.
type Traffic struct{ Requests, Bytes, Errors atomic.Int64 }

// Count counts a request.
func (t *Traffic) Count(bytes int64, err error) {
	if t.Requests.Add(1); err != nil {
		t.Errors.Add(1)
	} else {
		t.Bytes.Add(bytes)
	}
}

// chunkBytes limits the batches of a chunk, unless it has only one. Most consumers fetch this much of a partition.
const chunkBytes = 1 << 20

// chunk is an entry of an object's index, where its fields are big-endian.
type chunk struct {
	End      int64 // the offset after its batches
	Position int64
	Size     int64 // when it is sealed
	Batches  int64 // the size of the batches, after which come the aborted transactions that they may belong to
	MaxTime  int64
}

const (
	chunkEntrySize   = 5 * 8
	abortedEntrySize = 2 * 8
)

// chunkAt returns the first chunk of an index that ends after an offset.
func chunkAt(index []byte, offset int64) (c chunk, ok bool) {
	count := len(index) / chunkEntrySize
	field := func(i, n int) int64 { return int64(binary.BigEndian.Uint64(index[i*chunkEntrySize+8*n:])) }
	i := sort.Search(count, func(i int) bool { return field(i, 0) > offset })
	if i == count {
		return c, false
	}
	return chunk{field(i, 0), field(i, 1), field(i, 2), field(i, 3), field(i, 4)}, true
}
