package share_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func TestSessionsOfAUserCountTogether(t *testing.T) {
	broker := gregortest.Start(t, gregortest.Secure(), gregortest.With("group.share.max.share.sessions", "10"))
	user, password := broker.Login()
	for i := range 10 {
		c := newClient(t, []string{broker.Addr()}, kgo.DialTLSConfig(broker.TLS()), kgo.ClientID(strconv.Itoa(i)),
			kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha256Mechanism()))
		req := &kmsg.ShareFetchRequest{GroupID: new("g"), MemberID: new(strconv.Itoa(i))}
		resp, err := req.RequestWith(t.Context(), c.SeedBrokers()[0])
		must(t, err)
		switch code := kafka.ErrorCode(resp.ErrorCode); {
		case i < 9 && code != kafka.None:
			t.Fatalf("session %d: %v", i, code)
		case i == 9 && (resp.ErrorMessage == nil || !strings.Contains(*resp.ErrorMessage, "9 share sessions of User:"+user)):
			t.Fatalf("the last session got %v, without a message that names the user", code)
		}
	}
}
