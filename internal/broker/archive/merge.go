package archive

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// merge works out a partition's list from an older list, the bucket's objects and the leader's log. Where they disagree, the
// records that the cluster can read now stay.
type merge struct {
	id               metadata.PartitionID
	claim            string
	log              *storage.Log
	logStart, logEnd int64
	image            *metadata.Image
	now              int64
	described        map[string]metadata.Object

	from     int64             // the new list has no earlier offsets
	objects  []metadata.Object // the new list
	rejected []metadata.Object // newer objects that do not fit
	version  int64             // above that of all objects
}

// run takes newer objects even from before the start of an empty list. The trim that has moved that start gave up this
// cluster's records, and not those that another copy has stored at the same offsets.
func (m *merge) run(h bucket.Home) error {
	list := m.image.Tier(m.id)
	if list.Objects == 0 && list.Start > 0 {
		if err := m.build(h, 0); err != nil || len(m.rejected) == 0 {
			return err
		}
	}
	return m.build(h, list.Start)
}

func (m *merge) build(h bucket.Home, from int64) error {
	m.from, m.objects, m.rejected = from, nil, nil
	found, err := m.candidates(h)
	if err != nil {
		return err
	}
	for _, o := range found {
		if err := m.place(h, o); err != nil {
			return err
		}
	}
	return nil
}

// candidates returns the listed objects that exist, the newer ones, and those that may fill a gap. They are sorted by their
// first offset; then come the listed one, the newest, and the longest.
func (m *merge) candidates(h bucket.Home) (found []metadata.Object, err error) {
	list := m.image.Tier(m.id)
	var unlisted []metadata.Object
	err = h.Walk(fmt.Sprintf("%s%d/", tier.TopicDirectory(m.id.Topic), m.id.Partition), func(name string) bool {
		_, o, ok := tier.ParseName(name)
		if !ok {
			return true
		}
		m.version = max(m.version, o.Version+1)
		next, more := m.image.ObjectAt(m.id, o.Base)
		inGap := list.Objects > 0 && o.Base >= list.Start && o.Base < m.logStart && (!more || next.Base > o.Base)
		if m.isListed(o) {
			found = append(found, next)
		} else if o.Version >= list.Version || inGap {
			unlisted = append(unlisted, o)
		}
		return true
	})
	if err != nil {
		return nil, err
	}
	if _, err := backup.ReadMarker(h, m.claim); err != nil { // a directory that is not mounted has lost nothing
		return nil, err
	}
	for i, o := range unlisted {
		if unlisted[i], err = m.describe(h, o); err != nil {
			return nil, err
		}
	}
	slices.SortStableFunc(unlisted, func(a, b metadata.Object) int {
		return cmp.Or(cmp.Compare(b.Version, a.Version), cmp.Compare(b.End, a.End))
	})
	found = append(found, unlisted...)
	slices.SortStableFunc(found, func(a, b metadata.Object) int { return cmp.Compare(a.Base, b.Base) })
	return slices.DeleteFunc(found, func(o metadata.Object) bool { return o.End <= max(o.Base, m.from) }), nil
}

func (m *merge) isListed(o metadata.Object) bool { return isListed(m.image, m.id, o) }

func (m *merge) describe(h bucket.Home, o metadata.Object) (metadata.Object, error) {
	name := tier.Name(m.id, o)
	if known, ok := m.described[name]; ok {
		return known, nil
	}
	o.Uploaded = m.now
	o, err := tier.Describe(h, m.id, o)
	if bucket.IsPermanent(err) {
		return o, fmt.Errorf("%w; put it back, or delete it to adopt the rest", err)
	}
	if err == nil {
		m.described[name] = o
	}
	return o, err
}

// end returns the offset at which the new list goes on.
func (m *merge) end() int64 {
	if len(m.objects) == 0 {
		return m.image.Tier(m.id).Start
	}
	return m.objects[len(m.objects)-1].End
}

// place adds the next candidate to the list, rejects it, or drops it because its records are elsewhere.
func (m *merge) place(h bucket.Home, o metadata.Object) error {
	var last *metadata.Object
	if len(m.objects) > 0 {
		last = &m.objects[len(m.objects)-1]
	}
	overlaps := last != nil && o.Base < last.End
	switch {
	case !overlaps || m.isListed(o):
	case m.isListed(*last):
		return m.replace(h, last, o)
	case o.Version <= last.Version:
		return nil // a failed upload, or one that was replaced
	}
	agrees, err := m.agreesWithLog(h, o)
	if err != nil {
		return err
	}
	firstLocal := max(m.end(), m.logStart)
	skipsLocal := o.Base > firstLocal && firstLocal < m.logEnd
	followsRejected := len(m.rejected) > 0 && !m.isListed(o)
	switch {
	case !agrees || followsRejected || skipsLocal && o.End > m.logEnd:
		m.rejected = append(m.rejected, o)
	case skipsLocal: // the leader uploads these records again
	default:
		if overlaps {
			last.End = o.Base
		}
		m.objects = append(m.objects, o)
	}
	return nil
}

// replace takes a newer object in the place of a listed one, if an erasure has made it from that.
func (m *merge) replace(h bucket.Home, listed *metadata.Object, o metadata.Object) error {
	old, err := m.describe(h, *listed)
	if err != nil {
		return err
	}
	if o.Base != old.Base || o.End != old.End || o.MaxTime != old.MaxTime {
		m.rejected = append(m.rejected, o)
		return nil
	}
	o.End = listed.End
	*listed = o
	return nil
}

// agreesWithLog compares the last batch that both an object and the log have. Leader epochs prove nothing here, because two
// copies of a cluster give out the same ones.
func (m *merge) agreesWithLog(h bucket.Home, o metadata.Object) (bool, error) {
	offset := min(o.End, m.logEnd) - 1
	if m.isListed(o) || offset < max(o.Base, m.logStart) {
		return true, nil
	}
	stored, err := tier.BatchAt(h, m.id, o, offset)
	if stored == nil {
		return false, err
	}
	data, _, err := m.log.AppendChecked(nil, offset, 1, m.logEnd)
	if len(data) == 0 || err != nil {
		return false, err
	}
	local := record.Batch(data)
	sameOffsets := local.BaseOffset() == stored.BaseOffset() && local.LastOffset() == stored.LastOffset()
	partlyErased := local.Count() != stored.Count() && local.MaxTimestamp() == stored.MaxTimestamp()
	return sameOffsets && (local.CRC() == stored.CRC() || partlyErased), nil
}

// change returns the request that turns the old list into the new one.
func (m *merge) change(epoch int32) metadata.ListAdoption {
	c := metadata.ListAdoption{Partition: m.id, Epoch: epoch, Version: m.version, Add: m.objects}
	c.Start = m.image.Tier(m.id).Start
	if len(m.objects) > 0 {
		c.Start = max(m.objects[0].Base, m.from)
	}
	m.image.Objects(m.id, c.Start, func(o metadata.Object) bool {
		same := len(c.Add) > 0 && c.Add[0] == o
		if same {
			c.Cut, c.Add = o.End, c.Add[1:]
		}
		return same
	})
	return c
}

// notes describes the new list for the operator.
func (m *merge) notes() (notes []string) {
	if added := slices.DeleteFunc(slices.Clone(m.objects), m.isListed); len(added) > 0 {
		notes = append(notes, fmt.Sprintf("offsets %d to %d come from the bucket", added[0].Base, added[len(added)-1].End-1))
		if m.end() > m.logEnd {
			notes = append(notes, "later records were never uploaded, so transactions around that end can be incomplete; "+
				"only a restore of the backup keeps them whole")
		}
		if !m.image.IsTiered(m.image.TopicByID(m.id.Topic)) {
			notes = append(notes, "its topic gets remote.storage.enable=true")
		}
	}
	list := m.image.Tier(m.id)
	at, expected := list.Start, list.Objects > 0
	for _, o := range append(slices.Clone(m.objects), metadata.Object{Base: m.logStart}) {
		if expected && o.Base > at {
			notes = append(notes, fmt.Sprintf("offsets %d to %d are gone from the bucket", at, o.Base-1))
		}
		at, expected = o.End, true
	}
	return notes
}

// conflict describes the rejected objects, or returns "".
func (m *merge) conflict(discard bool) string {
	if len(m.rejected) == 0 {
		return ""
	}
	text := fmt.Sprintf("the bucket's records at offsets %d to %d do not continue this cluster's", m.rejected[0].Base, m.rejected[len(m.rejected)-1].End-1)
	if discard {
		return text + ", and are given up"
	}
	return text + "; give them up with --discard, or give up all of this cluster's records in the partition, " +
		"also the earlier ones, with \"gregor topic trim --before latest\""
}
