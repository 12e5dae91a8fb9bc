package main

import (
	"encoding/binary"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// call sends one request on a new connection.
func call(addr string, req kmsg.Request, resp kmsg.Response) error {
	c, err := net.DialTimeout("tcp", addr, time.Second)
	if err != nil {
		return err
	}
	defer c.Close()
	return exchange(c, req, resp)
}

// exchange sends a request and reads its response.
func exchange(c net.Conn, req kmsg.Request, resp kmsg.Response) error {
	_ = c.SetDeadline(time.Now().Add(60 * time.Second))
	if _, err := c.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("bench")).AppendRequest(nil, req, 1)); err != nil {
		return err
	}
	var size [4]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		return err
	}
	body := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(c, body); err != nil {
		return err
	}
	resp.SetVersion(req.GetVersion())
	header := 4 // the correlation id
	if resp.IsFlexible() {
		header++ // the empty list of tagged fields
	}
	return resp.ReadFrom(body[header:])
}
