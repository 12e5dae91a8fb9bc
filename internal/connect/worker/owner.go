package worker

import (
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// Nobody chooses the topics of a node's worker, so their names do not prove that the connectors in them are meant for it.
// A worker therefore names its group in a header of each connector's record, which Kafka Connect ignores. Earlier releases
// wrote no header, but always used a transaction. Kafka Connect does so only with exactly.once.source.support.

const groupHeader = "gregor.group"

// storedBy reports whether a record of the config topic counts as written by a group.
func storedBy(r *kgo.Record, group string) bool {
	for _, h := range r.Headers {
		if h.Key == groupHeader {
			return string(h.Value) == group
		}
	}
	return r.Attrs.IsTransactional()
}

// configured returns the name of the connector whose configuration a record of the config topic holds.
func configured(r *kgo.Record) (name string, ok bool) {
	name, ok = strings.CutPrefix(string(r.Key), "connector-")
	return name, ok && r.Value != nil
}

// applyOwner drops the configuration that r has just set, if it is another group's. The connector keeps its entry, so
// that the leader does not delete its status. The caller holds s.mu.
func (s *state) applyOwner(r *kgo.Record) {
	name, ok := configured(r)
	if !ok || !s.config.OnlyOwn {
		return
	}
	c := s.connector(name)
	c.foreign = !storedBy(r, s.config.Group)
	if c.foreign {
		c.config = nil
		s.logger.Info("ignoring a connector of another Connect cluster", "connector", name, "topic", r.Topic)
	}
}

// claim marks the configurations among the records as the group's. It refuses a new connector while another cluster uses
// the topic, because that cluster would run it too.
func (s *state) claim(records []*kgo.Record) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range records {
		name, ok := configured(r)
		if !ok {
			continue
		}
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: groupHeader, Value: []byte(s.config.Group)})
		if c := s.connectors[name]; c != nil && c.config != nil {
			continue
		}
		for other, c := range s.connectors {
			if c.foreign {
				return httpapi.Errorf(http.StatusBadRequest, "another Connect cluster keeps its connector %q in topic %s, "+
					"and would run this one too; create it there, or delete that cluster's connectors and give it other topics",
					other, s.config.ConfigTopic)
			}
		}
	}
	return nil
}
