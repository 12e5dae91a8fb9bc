package controller

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// IgnoresCaseFeature is advertised by a broker with a disk that ignores case in file names. It has only level 0.
const IgnoresCaseFeature = "disk.ignores.case"

// topicNames groups the names of topics that differ only in case, or in '.' versus '_'. Only such names can collide.
type topicNames map[string][]string

func (n topicNames) add(name string) {
	key := foldName(name)
	n[key] = append(n[key], name)
}

func (n topicNames) remove(name string) {
	key := foldName(name)
	n[key] = slices.DeleteFunc(n[key], func(other string) bool { return other == name })
	if len(n[key]) == 0 {
		delete(n, key)
	}
}

func foldName(name string) string { return strings.ToLower(metricName(name)) }

// metricName returns the name under which a topic appears in metrics.
func metricName(name string) string { return strings.ReplaceAll(name, ".", "_") }

// checkCollisions returns an error if a topic would share its metrics or its directories with one of another name, which
// exists or is planned.
func (m *machine) checkCollisions(name string, planned topicNames) *kafka.Error {
	key := foldName(name)
	others := slices.Concat(m.topicNames[key], planned[key])
	if lower := strings.ToLower(name); isReserved(lower) {
		others = append(others, lower)
	}
	for _, other := range others {
		switch {
		case other == name:
		case metricName(other) == metricName(name):
			return kafka.Errorf(kafka.InvalidTopicException, "Topic '%s' collides with existing topic: %s", name, other)
		case strings.EqualFold(other, name) && !isReserved(name):
			if b := brokerThatIgnoresCase(m.image()); b != nil {
				return caseCollision(name, other, b)
			}
		}
	}
	return nil
}

// CaseCollisions returns the errors with which the controller would refuse new topics because a disk ignores case, by name.
func CaseCollisions(image *metadata.Image, names []string) map[string]error {
	b := brokerThatIgnoresCase(image)
	if b == nil {
		return nil
	}
	existing := map[string]string{}
	image.Topics(func(t *metadata.Topic) bool {
		existing[strings.ToLower(t.Name)] = t.Name
		return true
	})
	refused := map[string]error{}
	for _, name := range names {
		lower := strings.ToLower(name)
		if isReserved(lower) {
			existing[lower] = lower
		}
		if other, ok := existing[lower]; ok && other != name {
			refused[name] = caseCollision(name, other, b)
		}
	}
	return refused
}

// isReserved reports whether the cluster creates a topic itself, on first use. All such names are in lower case. They are
// never refused for their case, because no user would see that, whereas the status shows a log that cannot be opened.
func isReserved(name string) bool { return kafka.IsInternal(name) || kafka.IsServiceTopic(name) }

func caseCollision(name, other string, b *metadata.Broker) *kafka.Error {
	return kafka.Errorf(kafka.InvalidTopicException, "topic %q collides with topic %q, because the disk of node %d ignores case: "+
		"choose another name, or move the node's data to a case-sensitive volume", name, other, b.ID)
}

// brokerThatIgnoresCase returns a broker with IgnoresCaseFeature, or nil. One that is down counts, because it can get replicas later.
func brokerThatIgnoresCase(image *metadata.Image) (found *metadata.Broker) {
	image.Brokers(func(b *metadata.Broker) bool {
		if b.HasFeature(IgnoresCaseFeature) {
			found = b
		}
		return found == nil
	})
	return found
}
