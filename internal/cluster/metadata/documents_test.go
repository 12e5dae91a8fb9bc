package metadata

import (
	"errors"
	"fmt"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestUndecodableDocumentIsNeitherWrittenNorReplayed(t *testing.T) {
	resources := []Resource{{ArchiveResource, ""}, {ArchiveResource, bucketEpochName}, {LinkResource, "l"},
		{LinkedTopicResource, "t"}, {ErasureResource, "e"}, {ErasedResource, "e"}, {LedgerResource, ""}}
	for _, resource := range resources {
		for _, value := range []string{"", "null", `{"number":1`, `{"number":"1","state":1,"revision":"1"}`} {
			records := []Record{&ClusterID{"c"}, &ConfigRecord{resource, documentKey, &value}}
			if _, err := (Codec{Base: Empty().Offset}).Encode(records, 0); !errors.Is(err, ErrCorrupt) {
				t.Errorf("Encode of %v with %q: %v", resource, value, err)
			}
			batch, f := appendRecords(appendHeader(nil, 0, -1, 0), records), NewFollower()
			err := f.Apply(0, batch)
			f.Publish()
			if !errors.Is(err, ErrCorrupt) || f.Image().ClusterID() != "" {
				t.Errorf("Apply of %v with %q: %v", resource, value, err)
			}
			if _, err := Inspect(batch); err != nil {
				t.Errorf("a tool cannot show the batch: %v", err)
			}
		}
	}
}

func reloaded(i *Image) *Image {
	d := Empty().Delta()
	i.Records(func(r Record) { d.Replay(0, r) })
	return d.Image()
}

func TestSnapshotKeepsUnknownFieldsOfADocument(t *testing.T) {
	const stored = `{"ticket":7,"later":true}`
	i, _ := replay(Empty(), 0, &ConfigRecord{Resource{LinkResource, "l"}, documentKey, text(stored)})
	i = reloaded(i)
	got, _ := i.Config(LinkResource, "l", documentKey)
	if l, _ := i.Link("l"); got != stored || l.Ticket != 7 {
		t.Errorf("got %s, and %+v", got, l)
	}
}

func TestLinkedTopicsAreIndexedByLink(t *testing.T) {
	open := func(name, link string) Record {
		return LinkedTopic{Name: name, Link: link, State: wire.Promoted}.Record()
	}
	first, _ := replay(Empty(), 0, open("y", "a"), open("x", "a"), open("z", "ab"),
		LinkedTopic{Name: "discarded", Link: "a", State: wire.Copying}.Record())
	second, _ := replay(first, 1, open("x", "ab"), Document(LinkedTopicResource, "y", nil))
	for want, topics := range map[string][]LinkedTopic{
		"[x y]":       first.LinkedTopics("a"),
		"[z]":         first.LinkedTopics("ab"),
		"[]":          second.LinkedTopics("a"),
		"[discarded]": second.StoredLinkedTopics("a"),
		"[x z]":       reloaded(second).LinkedTopics("ab"),
	} {
		var names []string
		for _, topic := range topics {
			names = append(names, topic.Name)
		}
		if fmt.Sprint(names) != want {
			t.Errorf("got %v, want %s", names, want)
		}
	}
}

func TestErasureIsFoundByItsCommand(t *testing.T) {
	e := Erasure{Number: 1, Ticket: 5, Key: kafka.KeyHash{2}}
	pending, _ := replay(Empty(), 0, Document(ErasureResource, e.Name(), e))
	both, _ := replay(pending, 1, Document(ErasedResource, e.Name(), e))
	finished, _ := replay(both, 2, Document(ErasureResource, e.Name(), nil))
	forgotten, _ := replay(finished, 3, Document(ErasedResource, e.Name(), nil))
	for image, want := range map[*Image]ErasureState{pending: ErasurePending, both: ErasurePending,
		finished: ErasureFinished, reloaded(finished): ErasureFinished, forgotten: ErasureAbsent} {
		_, own := image.FindErasure(e.Key, e.Ticket)
		_, otherTicket := image.FindErasure(e.Key, 4)
		_, otherKey := image.FindErasure(kafka.KeyHash{1}, e.Ticket)
		if own != want || otherTicket != ErasureAbsent || otherKey != ErasureAbsent {
			t.Errorf("offset %d: got %v, %v and %v, want only %v", image.Offset(), own, otherTicket, otherKey, want)
		}
	}
}
