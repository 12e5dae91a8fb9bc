package command

import (
	"strings"

	"github.com/gregorhq/gregor/internal/service/admin"
)

// NoticeHistoryLoss warns if a topic's configs combine a key index with retention.
func (s *Session) NoticeHistoryLoss(topic string, configs map[string]*string) {
	if limits := admin.HistoryLoss(configs); limits != nil {
		s.Notice("warning: with %s, keys lose their oldest records; to keep them, run: gregor topic alter %s -c retention.ms=-1 -c retention.bytes=-1",
			strings.Join(limits, " and "), topic)
	}
}
