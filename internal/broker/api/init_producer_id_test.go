package api

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/txn"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func TestInitProducerID(t *testing.T) {
	noQuorum := false
	a := &API{Options: Options{Producers: txn.NewProducerIDs(func(reply func(int64, int32, error)) {
		if noQuorum {
			reply(0, 0, kafka.RequestTimedOut)
			return
		}
		reply(7, 1, nil)
	})}}
	ask := func(id int64, epoch int16) (code kafka.ErrorCode) {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.ProducerID, req.ProducerEpoch = id, epoch
		handleInitProducerID(a, &request{session: &session{api: a}, body: req, intercept: func(r kmsg.Response) { code = kafka.ErrorCode(r.(*kmsg.InitProducerIDResponse).ErrorCode) }})
		return code
	}
	for _, c := range []struct{ got, want kafka.ErrorCode }{
		{ask(-1, -1), kafka.None}, {ask(5, 3), kafka.None}, {ask(5, -1), kafka.InvalidRequest}, {ask(-1, 3), kafka.InvalidRequest},
	} {
		if c.got != c.want {
			t.Errorf("got %v, want %v", c.got, c.want)
		}
	}
	noQuorum = true
	if got := ask(-1, -1); got != kafka.CoordinatorLoadInProgress {
		t.Errorf("without a quorum: %v", got)
	}
}
