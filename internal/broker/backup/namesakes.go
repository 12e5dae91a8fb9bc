package backup

import (
	"sort"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// probes is how many versions of the metadata EarlierNamesake reads one by one, and how many more it spreads over the rest.
const probes = 32

// EarlierNamesake returns the last cut at which a name belonged to a topic before the one with an id, which the last of the
// cuts has. In a backup with many versions of the metadata, it can miss a topic that lived briefly, and long before the other.
func (s Source) EarlierNamesake(cuts []Cut, name string, id kafka.TopicID) (last Cut, found bool, err error) {
	var stored Number // the step that has stored the metadata of the cut that was read last
	idAt := func(i int) (id kafka.TopicID) {
		if err != nil {
			return id
		}
		var snapshot *Snapshot
		if snapshot, err = s.Open(cuts[i]); err != nil {
			return id
		}
		if stored = snapshot.Metadata; snapshot.wholeTopic(name) != nil {
			id = snapshot.Image.Topic(name).ID
		}
		return id
	}
	after := sort.Search(len(cuts), func(i int) bool { return idAt(i) == id }) // no earlier topic is known from here on
	stride := 1
	for i, n := after-1, 1; i >= 0 && err == nil; n++ {
		if idAt(i) != (kafka.TopicID{}) {
			i += sort.Search(after-i-1, func(j int) bool { return idAt(i+j+1) == kafka.TopicID{} })
			return cuts[i], err == nil, err
		}
		after = sort.Search(i, func(j int) bool { return cuts[j].Number >= stored })
		if n == probes {
			stride = after/probes + 1
		}
		if i = after - stride; after > 0 {
			i = max(i, 0)
		}
	}
	return last, false, err
}
