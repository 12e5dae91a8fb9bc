package main

import (
	"bufio"
	"encoding/binary"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// answerWith starts a broker that answers produce requests with the given error codes, and never answers the rest. The
// channel receives a value before each answer.
func answerWith(t *testing.T, codes ...int16) (addr string, answered chan struct{}) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	answered = make(chan struct{}, len(codes))
	go func() {
		c, err := l.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		r := bufio.NewReader(c)
		for _, code := range codes {
			if _, err := readFrame(r, nil); err != nil {
				return
			}
			resp := kmsg.NewPtrProduceResponse()
			resp.Version = 7
			resp.Topics = []kmsg.ProduceResponseTopic{{Topic: "t", Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: code}}}}
			body := resp.AppendTo([]byte{0, 0, 0, 1}) // the correlation id
			answered <- struct{}{}
			_, _ = c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...))
		}
		for err == nil {
			_, err = readFrame(r, nil)
		}
	}()
	return l.Addr().String(), answered
}

func TestLoadWaitsUntilEachPartitionHasLeader(t *testing.T) {
	const unknownTopic, notLeader, tooLarge = 3, 6, 10
	addr, answered := answerWith(t, unknownTopic, notLeader, 0, notLeader, 0)
	o := options{addr: addr, topic: "t", partitions: 2, conns: 4, acks: -1}
	if err := waitForLeaders(o, make([]byte, 100)); err != nil || len(answered) != 5 {
		t.Errorf("got %v after %d answers, want no error after 5", err, len(answered))
	}
	o.addr, _ = answerWith(t, tooLarge)
	if err := waitForLeaders(o, make([]byte, 100)); err == nil || !strings.Contains(err.Error(), "MESSAGE_TOO_LARGE") {
		t.Errorf("got %v", err)
	}
}

func TestProduceReportsBrokerError(t *testing.T) {
	addr, _ := answerWith(t, 0, 3) // connect takes the first answer
	w := &worker{o: options{addr: addr, topic: "t", partitions: 1, inFlight: 5, acks: -1},
		batches: &batches{all: [][]byte{make([]byte, 100)}},
		count:   new(atomic.Int64), bytes: new(atomic.Int64), measuring: new(atomic.Bool), over: new(atomic.Bool)}
	c, err := connect(w.o)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	result := make(chan error, 1)
	go func() { result <- w.produce(c) }()
	select {
	case err := <-result:
		if err == nil || !strings.Contains(err.Error(), "error 3") {
			t.Errorf("got %v", err)
		}
	case <-time.After(time.Minute):
		t.Error("produce did not return")
	}
}
