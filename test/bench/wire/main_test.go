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

// The broker answers the first request with an error and never answers the rest.
func TestProduceReportsBrokerError(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		c, err := l.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		r := bufio.NewReader(c)
		if _, err := readFrame(r, nil); err != nil {
			return
		}
		resp := kmsg.NewPtrProduceResponse()
		resp.Version = 7
		resp.Topics = []kmsg.ProduceResponseTopic{{Topic: "t", Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: 3}}}}
		body := resp.AppendTo([]byte{0, 0, 0, 1}) // the correlation id
		_, _ = c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...))
		for err == nil {
			_, err = readFrame(r, nil)
		}
	}()
	w := &worker{o: options{addr: l.Addr().String(), topic: "t", partitions: 1, inFlight: 5, acks: -1}, batch: make([]byte, 100),
		count: new(atomic.Int64), bytes: new(atomic.Int64), measuring: new(atomic.Bool), over: new(atomic.Bool)}
	result := make(chan error, 1)
	go func() { result <- w.produce() }()
	select {
	case err := <-result:
		if err == nil || !strings.Contains(err.Error(), "error 3") {
			t.Errorf("got %v", err)
		}
	case <-time.After(time.Minute):
		t.Error("produce did not return")
	}
}
