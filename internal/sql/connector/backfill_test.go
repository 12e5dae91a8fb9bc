package connector_test

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
)

func TestResultsOfABackfillInADefaultTopicLast(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	s := newSite(t)
	for _, topic := range []string{"t", "own", "set"} {
		_, err := kadm.NewClient(s.cluster.Client).CreateTopic(t.Context(), 1, 1, nil, topic)
		s.must(err)
	}
	week := []admin.ConfigChange{{Key: "retention.ms", Value: new(strconv.FormatInt(7*day.Milliseconds(), 10))}}
	s.must(s.cluster.Admin().AlterConfigs(t.Context(), admin.TopicResource("set"), week, false))
	s.produce(kgo.Record{Topic: "t", Timestamp: time.Now().Add(-30 * day), Value: fmt.Append(nil, `{"id":1}`)})
	s.run("CREATE TABLE q AS SELECT id FROM t; INSERT INTO own SELECT id FROM t; INSERT INTO `set` SELECT id FROM t")
	for _, name := range []string{"q", "own"} {
		warnings := s.awaitEnd(name).Warnings
		isDefault, err := s.cluster.HasDefaultRetention(t.Context(), name)
		if s.must(err); !isDefault || len(warnings) > 0 {
			t.Errorf("%s has the default retention: %v, and the warnings %q", name, isDefault, warnings)
		}
	}
	s.applyConfigRemedy(s.warningWith("set", "retention"))
}
