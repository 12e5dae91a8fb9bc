package main

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// fetchHead is the part of a fetch response for one partition that precedes the records.
type fetchHead struct {
	session   int32
	watermark int64
	records   int // bytes
}

// headReader reads the heads of fetch responses: in version 7 with a session, and otherwise in version 4.
type headReader struct {
	session          bool
	start, partition []byte
	errorAt          int // in partition; the high watermark follows
}

func newHeadReader(o options) *headReader {
	start := 4 + 4 + 4 + 4               // size, correlation id, throttle time, number of topics
	errorAt := 2 + len(o.topic) + 4 + 4  // topic, number of partitions, partition
	partition := errorAt + 2 + 8 + 8 + 8 // error, high watermark, last stable offset, two lengths
	if o.session {
		start += 2 + 4 // error, session id
		partition += 8 // log start
	}
	return &headReader{session: o.session, start: make([]byte, start), partition: make([]byte, partition), errorAt: errorAt}
}

func (h *headReader) read(r *bufio.Reader) (head fetchHead, err error) {
	if _, err := io.ReadFull(r, h.start); err != nil {
		return head, err
	}
	if h.session {
		if code := int16(binary.BigEndian.Uint16(h.start[12:])); code != 0 {
			return head, fmt.Errorf("fetch: error %d", code)
		}
		if head.session = int32(binary.BigEndian.Uint32(h.start[14:])); head.session == 0 {
			return head, errors.New("the broker opened no fetch session; use fewer connections")
		}
	}
	if topics := binary.BigEndian.Uint32(h.start[len(h.start)-4:]); topics == 0 {
		return head, nil
	}
	if _, err := io.ReadFull(r, h.partition); err != nil {
		return head, err
	}
	head.watermark = int64(binary.BigEndian.Uint64(h.partition[h.errorAt+2:]))
	head.records = int(binary.BigEndian.Uint32(h.partition[len(h.partition)-4:]))
	return head, nil
}
