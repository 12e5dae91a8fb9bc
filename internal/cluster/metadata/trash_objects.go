package metadata

import (
	"slices"
	"strings"
)

// An entry of the trash must fit into a batch of metadata, but a topic can have a million objects. So a large entry has its objects
// apart from its document. A TrashObjects record tells each node to copy them from the partition's list, before the deletion removes
// them there. Only a snapshot spells them out. The document follows, and the image joins the two, so readers see no difference.
//
// After a downgrade, a node skips these records. It must not take the rest for a whole entry, so the stored document says that the
// entry is gone. That is undone only if the image has as many objects as the document counts.

const (
	objectsNotRead = "a version before 0.6 could not keep so many objects"
	// objectsPerRecord keeps the batches of a snapshot small.
	objectsPerRecord = 2000
)

// TrashObjects adds objects to a partition of an entry.
type TrashObjects struct {
	Entry     string
	Partition PartitionID
	From, To  int64    // in the log: those of the partition's list that have some of these offsets
	Objects   []Object // in a snapshot: the next ones
}

// keptObjects is what the TrashObjects records of a partition add up to.
type keptObjects struct {
	entry     string
	partition PartitionID
	runs      [][]Object // the document joins them into one
}

func keptKey(entry string, p PartitionID) string { return entry + "/" + tierName(p, 0) }

func (k keptObjects) joined() []Object {
	if len(k.runs) == 1 {
		return k.runs[0]
	}
	return slices.Concat(k.runs...)
}

// WithObjects returns some earlier objects of a partition, continued with the listed ones that have some of the offsets [from, to).
func (i *Image) WithObjects(earlier []Object, p PartitionID, from, to int64) []Object {
	first, found := i.ObjectAt(p, from)
	if !found || first.Base >= to {
		return earlier
	}
	all := slices.DeleteFunc(slices.Clone(earlier), func(o Object) bool { return o.End > first.Base })
	i.Objects(p, from, func(o Object) bool {
		if o.Base < to {
			all = append(all, o)
		}
		return o.Base < to
	})
	return all
}

// ObjectCount returns the number of objects in all partitions.
func (e *TrashEntry) ObjectCount() (n int) {
	for _, p := range e.Partitions {
		n += len(p.Objects)
	}
	return n
}

// document returns the entry as it is stored.
func (e *TrashEntry) document() *TrashEntry {
	if e.ObjectsApart == 0 {
		return e
	}
	stored := *e
	if e.Gone != "" {
		stored.ObjectsApart = 0
		return &stored
	}
	stored.Gone, stored.ObjectsApart, stored.Partitions = objectsNotRead, e.ObjectCount(), slices.Clone(e.Partitions)
	for n := range stored.Partitions {
		stored.Partitions[n].Objects = nil
	}
	return &stored
}

func (d *Delta) keepObjects(r *TrashObjects) {
	key := keptKey(r.Entry, r.Partition)
	kept, _ := lookUp(&d.next.trash.objects, key)
	runs := append(slices.Clip(kept.runs), r.Objects)
	if len(r.Objects) == 0 {
		runs = [][]Object{d.next.WithObjects(kept.joined(), r.Partition, r.From, r.To)}
	}
	put(&d.next.trash.objects, key, keptObjects{r.Entry, r.Partition, runs})
}

// joinObjects undoes TrashEntry.document, or drops the objects that an entry no longer needs. e is nil if it is removed.
func (t *trash) joinObjects(id string, e *TrashEntry) {
	var all []keptObjects
	ascend(&t.objects, id+"/", func(key string, kept keptObjects) bool {
		isOwn := strings.HasPrefix(key, id+"/")
		if isOwn {
			all = append(all, kept)
		}
		return isOwn
	})
	hasObjects := e != nil && e.ObjectsApart > 0
	for _, kept := range all {
		key, n := keptKey(id, kept.partition), int(kept.partition.Partition)
		if !hasObjects || n < 0 || n >= len(e.Partitions) {
			drop(&t.objects, key)
			continue
		}
		e.Partitions[n].Objects = kept.joined()
		kept.runs = [][]Object{e.Partitions[n].Objects}
		put(&t.objects, key, kept)
	}
	if hasObjects && e.ObjectCount() == e.ObjectsApart {
		e.Gone = ""
	}
}

// objectRecords calls visit with the records that rebuild the objects of all entries. They must precede the documents.
func (t *trash) objectRecords(visit func(Record)) {
	scan(&t.objects, func(_ string, kept keptObjects) bool {
		for some := range slices.Chunk(kept.joined(), objectsPerRecord) {
			visit(&TrashObjects{Entry: kept.entry, Partition: kept.partition, Objects: some})
		}
		return true
	})
}

func (*TrashObjects) recordType() recordType { return typeTrashObjects }

func (*TrashObjects) version() byte { return skippable }

func (r *TrashObjects) encode(e *encoder) {
	e.string(r.Entry)
	e.id(r.Partition.Topic)
	for _, v := range []int64{int64(r.Partition.Partition), r.From, r.To} {
		e.int(v)
	}
	e.uint(uint64(len(r.Objects)))
	for i := range r.Objects {
		r.Objects[i].encode(e)
	}
}

func (r *TrashObjects) decode(d *decoder) {
	r.Entry, r.Partition = d.string(), PartitionID{d.id(), int32(d.int(32))}
	r.From, r.To = d.int(64), d.int(64)
	for left := d.uvarint(); left > 0 && d.err == nil; left-- {
		r.Objects = append(r.Objects, decodeObject(d))
	}
}
