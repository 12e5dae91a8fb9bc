package metadata

import (
	"encoding/binary"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// BucketFeature is the feature that a broker advertises if it has a bucket, and so can read TierRecord. Like
// UserCredentials, it has only level 0.
const BucketFeature = "bucket"

// Tier sums up a partition's list of objects in the bucket.
type Tier struct {
	Start   int64 // records before it are deleted
	End     int64 // the offset after the last object; 0 if there is none
	Version int64 // only an object that was uploaded for this version can be added
	Epoch   int32 // the leader epoch of the last leader that has changed the list

	Bytes, Objects int64
}

// Object is an object with the batches at the offsets [Base, End).
type Object struct {
	Base, End        int64
	Version          int64  // of the list, when the upload began
	ID               uint64 // random
	Size, IndexSize  int64  // the index is the last part of the object
	MaxTime          int64  // the largest timestamp, or -1
	Uploaded         int64  // in Unix milliseconds
	Epoch, LastEpoch int32  // the leader epochs of the first and the last offset
}

// TierRecord changes a partition's list of objects. It removes everything from the offset Cut on, adds or replaces an object, and
// removes the objects that end at or before Start.
type TierRecord struct {
	Partition      PartitionID
	Start, Version int64
	Epoch          int32
	Cut            int64   // NoCut for none
	Add            *Object // may be nil
}

// TierChange is a request for a TierRecord. Its Version is the one that the sender saw.
type TierChange struct {
	TierRecord
	Claim   string // of the bucket that has the new object
	Replace uint64 // the ID of the object whose offsets the new one has, or 0
	Fence   bool   // only raise the version, so that no upload in progress can be committed
}

// WithoutBucket returns a registered broker that has no bucket, or kafka.NoNode.
func (i *Image) WithoutBucket() kafka.NodeID {
	id := kafka.NodeID(kafka.NoNode)
	i.Brokers(func(b *Broker) bool {
		if !slices.Contains(b.Features, FeatureRange{Name: BucketFeature}) {
			id = b.ID
		}
		return id == kafka.NoNode
	})
	return id
}

// NoCut is the value of TierRecord.Cut that keeps the end of the list.
const NoCut = -1

type tiers struct {
	lists   tree[Tier]      // by tierKey with the offset 0
	objects tree[Object]    // by tierKey with the object's end
	stamps  tree[TierStamp] // of each list, under its key
	stamp   TierStamp       // of the last change
}

// TierStamp identifies a change of a list, and so the list after it. It has no meaning outside the process.
type TierStamp struct{ of *PartitionID }

func (t *tiers) copy() tiers {
	return tiers{copyTree(&t.lists), copyTree(&t.objects), copyTree(&t.stamps), t.stamp}
}

// TierStamps calls visit for each list, in a fixed order, until visit returns false.
func (i *Image) TierStamps(visit func(PartitionID, TierStamp) bool) {
	scan(&i.tiers.stamps, func(_ string, stamp TierStamp) bool { return visit(*stamp.of, stamp) })
}

// TierSnapshot is like Snapshot for one list. Its batches can follow those of WithoutTiers.
func (i *Image) TierSnapshot(p PartitionID, visit func(batch []byte) error) error {
	return i.snapshotOf(func(add func(Record)) { i.tierRecords(p, add) }, 0, visit)
}

// WithoutTiers returns the image without its lists and those of the trash, and the stamp of their last change. Together they
// tell whether an image has changed, at a cost that does not grow with the objects.
func (i *Image) WithoutTiers() (*Image, TierStamp) {
	delta := i.Delta()
	delta.next.tiers, delta.next.trash.objects = tiers{}, tree[keptObjects]{}
	return delta.Image(), i.tiers.stamp
}

const partitionKeySize = 16 + 4

func tierKey(p PartitionID, offset int64) (key [partitionKeySize + 8]byte) {
	copy(key[:], p.Topic[:])
	binary.BigEndian.PutUint32(key[16:], uint32(p.Partition))
	binary.BigEndian.PutUint64(key[partitionKeySize:], uint64(offset))
	return key
}

func tierName(p PartitionID, offset int64) string {
	key := tierKey(p, offset)
	return string(key[:])
}

// Tier returns the summary of a partition's list. It is zero if the partition has never had one.
func (i *Image) Tier(p PartitionID) Tier {
	key := tierKey(p, 0)
	t, _ := lookUp(&i.tiers.lists, string(key[:]))
	return t
}

// Objects calls visit for each of a partition's objects that end after an offset, in order, until visit returns false.
func (i *Image) Objects(p PartitionID, from int64, visit func(Object) bool) {
	first := tierName(p, max(from, 0)+1)
	ascend(&i.tiers.objects, first, func(key string, o Object) bool {
		return key[:partitionKeySize] == first[:partitionKeySize] && visit(o)
	})
}

// ObjectAt returns the first object that ends after an offset.
func (i *Image) ObjectAt(p PartitionID, offset int64) (found Object, ok bool) {
	i.Objects(p, offset, func(o Object) bool {
		found, ok = o, true
		return false
	})
	return found, ok
}

// IsTiered reports whether a topic has remote.storage.enable=true.
func (i *Image) IsTiered(t *Topic) bool {
	return config.Layers{Topic: i.Configs(TopicResource, t.Name).Get}.TopicBool(config.Tiered)
}

// ObjectCount returns the number of objects in all lists.
func (i *Image) ObjectCount() int { return length(&i.tiers.objects) }

func (d *Delta) changeTier(r *TierRecord) {
	image, p := d.next, r.Partition
	if image.TopicByID(p.Topic).Partition(p.Partition) == nil {
		return
	}
	image.tiers.stamp = TierStamp{new(p)}
	put(&image.tiers.stamps, tierName(p, 0), image.tiers.stamp)
	t, objects := image.Tier(p), &image.tiers.objects
	add := func(o Object) {
		put(objects, tierName(p, o.End), o)
		t.Bytes, t.Objects = t.Bytes+o.Size, t.Objects+1
	}
	remove := func(o Object) {
		drop(objects, tierName(p, o.End))
		t.Bytes, t.Objects = t.Bytes-o.Size, t.Objects-1
	}
	for o, ok := image.ObjectAt(p, r.Cut); ok && r.Cut >= 0; o, ok = image.ObjectAt(p, r.Cut) {
		if remove(o); o.Base < r.Cut {
			o.End = r.Cut
			add(o)
		}
	}
	if r.Add != nil && r.Add.End > 0 {
		if old, ok := lookUp(objects, tierName(p, r.Add.End)); ok {
			remove(old)
		}
		add(*r.Add)
	}
	for o, ok := image.ObjectAt(p, 0); ok && o.End <= r.Start; o, ok = image.ObjectAt(p, 0) {
		remove(o)
	}
	if t.Start, t.End, t.Version, t.Epoch = r.Start, 0, r.Version, r.Epoch; t.Objects > 0 {
		t.End = lastValue(objects, tierName(p, -1)).End // -1 is the highest key
	}
	put(&image.tiers.lists, tierName(p, 0), t)
}

func (d *Delta) deleteTiers(t *Topic) {
	for n := 0; n < len(t.Partitions) && length(&d.next.tiers.lists) > 0; n++ {
		p := PartitionID{t.ID, int32(n)}
		d.changeTier(&TierRecord{Partition: p, Cut: 0})
		drop(&d.next.tiers.lists, tierName(p, 0))
		drop(&d.next.tiers.stamps, tierName(p, 0))
	}
}

// tierRecords calls visit with the records that rebuild a partition's list. Only the last has the list's start, version and
// epoch, so that a change leaves the others as they are, and a backup need not store them again.
func (i *Image) tierRecords(p PartitionID, visit func(Record)) {
	t := i.Tier(p)
	with := func(o *Object) Record {
		return &TierRecord{Partition: p, Start: t.Start, Version: t.Version, Epoch: t.Epoch, Cut: NoCut, Add: o}
	}
	if t.Objects > 0 {
		i.Objects(p, 0, func(o Object) bool {
			if o.End == t.End {
				visit(with(&o))
			} else {
				visit(&TierRecord{Partition: p, Cut: NoCut, Add: &o})
			}
			return true
		})
	} else if t != (Tier{}) {
		visit(with(nil))
	}
}

func (*TierRecord) recordType() recordType { return typeTier }

func (r *TierRecord) encode(e *encoder) {
	e.id(r.Partition.Topic)
	for _, v := range []int64{int64(r.Partition.Partition), r.Start, r.Version, int64(r.Epoch), r.Cut} {
		e.int(v)
	}
	if e.bool(r.Add != nil); r.Add != nil {
		r.Add.encode(e)
	}
}

func (o *Object) encode(e *encoder) {
	e.uint(o.ID)
	for _, v := range []int64{o.Base, o.End, o.Version, o.Size, o.IndexSize, o.MaxTime, o.Uploaded, int64(o.Epoch), int64(o.LastEpoch)} {
		e.int(v)
	}
}

func (r *TierRecord) decode(d *decoder) {
	r.Partition = PartitionID{d.id(), int32(d.int(32))}
	r.Start, r.Version, r.Epoch, r.Cut = d.int(64), d.int(64), int32(d.int(32)), d.int(64)
	if d.bool() {
		r.Add = new(decodeObject(d))
	}
}

func decodeObject(d *decoder) Object {
	return Object{ID: d.uvarint(), Base: d.int(64), End: d.int(64), Version: d.int(64), Size: d.int(64), IndexSize: d.int(64),
		MaxTime: d.int(64), Uploaded: d.int(64), Epoch: int32(d.int(32)), LastEpoch: int32(d.int(32))}
}
