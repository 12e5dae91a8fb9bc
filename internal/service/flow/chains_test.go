package flow

import (
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// springMap returns the map of services that read the topic a, and the topics with these suffixes. Each has a lag of 7 in those.
func springMap(services, suffixes, producer string) Map {
	s, names := new(diagnose.Snapshot), []string{"a"}
	var uses []admin.ClientUse
	for suffix := range strings.FieldsSeq(suffixes) {
		names = append(names, "a"+suffix)
		uses = append(uses, writes(producer, "a"+suffix, 2))
	}
	s.Topics = topics(names...)
	for service := range strings.FieldsSeq(services) {
		for _, topic := range s.Topics {
			s.Groups = append(s.Groups, group(service+topic.Name[1:], topic.Name, ""))
		}
	}
	m := Build(s, nil, Facts{Uses: admin.Uses{Clients: uses}}, false)
	for i, a := range m.Arrows {
		if a.Retry {
			m.Arrows[i].Lag = new(int64(7))
		}
	}
	return m
}

func TestRetryTopicsFormAChain(t *testing.T) {
	for name, c := range map[string]struct {
		services, suffixes, producer string
		want                         []string
	}{
		"delays sort as numbers": {"g", "-retry-500 -retry-1000 -dlt", "shop-producer-1", []string{
			"topic a > group g: 0", "group g > retries a-retry-500: 2", "retries a-retry-500 > retries a-retry-1000: 2",
			"retries a-retry-1000 > dead_letters a-dlt: 2"}},
		"a delay with an index, and no dead letters": {"g", "-retry-9-0 -retry-9-1", "g-producer-1", []string{
			"topic a > group g: 0", "group g > retries a-retry-9-0: 2", "retries a-retry-9-0 > retries a-retry-9-1: 2"}},
		"a service without a name": {"g", "-retry-0 -retry", "producer-1", []string{
			"topic a > group g: 0", "group g > retries a-retry-0: 2, a guess", "retries a-retry-0 > retries a-retry: 2, a guess"}},
		"another writer stays": {"g", "-retry", "web", []string{
			"topic a > group g: 0", "group g > retries a-retry: 0, a guess", "producer web > retries a-retry: 2"}},
		"two services share the topics": {"g h", "-retry", "web", []string{"producer web > topic a-retry: 2",
			"topic a > group g: 0", "topic a > group h: 0", "topic a-retry > group g: 0", "topic a-retry > group h: 0"}},
	} {
		t.Run(name, func(t *testing.T) {
			plain := springMap(c.services, c.suffixes, c.producer)
			before := arrowsOf(plain)
			m := plain.Chained()
			if got := arrowsOf(m); !slices.Equal(got, slices.Sorted(slices.Values(c.want))) {
				t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(c.want, "\n"))
			}
			for _, a := range m.Arrows {
				if a.Retry && (a.Lag == nil || *a.Lag != 7) {
					t.Errorf("the arrow to %s has lost its lag", a.To)
				}
			}
			for _, box := range m.Boxes {
				if len(m.Around(1, box.ID).Arrows) == 0 {
					t.Errorf("%s has no arrow", box.ID)
				}
			}
			if !slices.Equal(arrowsOf(plain), before) {
				t.Error("the original map has changed")
			}
		})
	}
}

func TestRecoverersTopicsAreDeadLetters(t *testing.T) {
	m := Build(&diagnose.Snapshot{Topics: topics("a", "a-dlt", "a.DLT", "b-dlt")}, nil, Facts{}, false).Chained()
	for topic, want := range map[string]Kind{"a": Topic, "a-dlt": DeadLetters, "a.DLT": DeadLetters, "b-dlt": Topic} {
		if got := m.Box(TopicID(topic)).Kind; got != want {
			t.Errorf("%s is of kind %s, want %s", topic, got, want)
		}
	}
}
