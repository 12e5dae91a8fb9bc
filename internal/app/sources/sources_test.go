package sources_test

import (
	"encoding/binary"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/sources"
	"github.com/gregorhq/gregor/internal/broker/link"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// expect checks that an error contains want, or is nil if that is empty. All secrets in the tests contain "hush".
func expect(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(strings.ToLower(err.Error()), "hush")) {
		t.Errorf("got the error %v, want %q", err, want)
	} else if err != nil {
		t.Log(err)
	}
}

func spec(t *testing.T, from, properties string) wire.LinkSpec {
	keys, err := config.ParseProperties([]byte(properties))
	expect(t, err, "")
	return wire.LinkSpec{From: from, Settings: keys}
}

func dial(t *testing.T, files, from, properties string) link.Source {
	s := sources.Dialer(config.Layers{Static: config.Static{"connector.files.dir": files}.Layer()})(spec(t, from, properties))
	t.Cleanup(s.Close)
	return s
}

func call(s link.Source, to kafka.NodeID, request kmsg.Request) (response kmsg.Response, err error) {
	done := make(chan struct{})
	s.Call(to, request, func(r kmsg.Response, e error) {
		response, err = r, e
		close(done)
	})
	<-done
	return response, err
}

func ping(s link.Source) error {
	_, err := call(s, kafka.NoNode, &kmsg.MetadataRequest{Version: 11})
	return err
}

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

// mock runs a broker that has no flexible versions. answer fills in a response, and returns the pause between its bytes.
func mock(l net.Listener, answer func(kmsg.Request, kmsg.Response) time.Duration) string {
	serve := func(c net.Conn) {
		defer c.Close()
		for size := int32(0); binary.Read(c, binary.BigEndian, &size) == nil; {
			in := make([]byte, size)
			if _, err := io.ReadFull(c, in); err != nil {
				return
			}
			request := kmsg.RequestForKey(int16(binary.BigEndian.Uint16(in)))
			request.SetVersion(int16(binary.BigEndian.Uint16(in[2:])))
			response, pause := request.ResponseKind(), time.Duration(0)
			if r, ok := response.(*kmsg.ApiVersionsResponse); ok {
				for _, key := range []kmsg.Key{kmsg.Produce, kmsg.Fetch, kmsg.Metadata, kmsg.SASLHandshake, kmsg.SASLAuthenticate} {
					r.ApiKeys = append(r.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: 1})
				}
			} else if request.ReadFrom(in[10+binary.BigEndian.Uint16(in[8:]):]) == nil {
				pause = answer(request, response)
			}
			out := response.AppendTo(slices.Clone(in[:8]))
			binary.BigEndian.PutUint32(out, uint32(len(out)-4))
			for i := range out {
				time.Sleep(pause)
				_, _ = c.Write(out[i : i+1]) // the next read fails too
			}
		}
	}
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go serve(c)
		}
	}()
	return l.Addr().String()
}

func TestCallsFindABrokerAndKeepTheirVersion(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t)
	s := dial(t, "", listen(t).Addr().String()+","+broker.Addr(), "")
	for _, version := range []int16{11, 9} {
		r, err := call(s, kafka.NoNode, &kmsg.MetadataRequest{Version: version})
		if err != nil || r.GetVersion() != version {
			t.Fatalf("version %d: got %+v, %v", version, r, err)
		}
		_, err = call(dial(t, "", broker.Addr(), ""), kafka.NodeID(r.(*kmsg.MetadataResponse).Brokers[0].NodeID), &kmsg.ListGroupsRequest{Version: 4})
		expect(t, err, "")
		broker.Restart()
	}
	_, err := call(s, 77, new(kmsg.ListGroupsRequest))
	expect(t, err, "broker 77")
	if s.Close(); ping(s) == nil {
		t.Error("a closed source answers")
	}
}

func TestWrongAddresses(t *testing.T) {
	t.Parallel()
	silent, closed := listen(t), listen(t)
	closed.Close()
	expect(t, ping(dial(t, "", closed.Addr().String(), "")), "connection refused")
	expect(t, ping(dial(t, "", silent.Addr().String(), "")), "no answer")
	for _, address := range []string{"", "127.0.0.1:port", "127.0.0.1:99999"} {
		expect(t, ping(dial(t, "", address, "")), "HOST:PORT")
	}
}

func TestSlowResponseIsNotSilence(t *testing.T) {
	t.Parallel()
	address := mock(listen(t), func(r kmsg.Request, _ kmsg.Response) time.Duration {
		if r.Key() == kmsg.Fetch.Int16() {
			return 350 * time.Millisecond // for each of 16 bytes
		}
		return 0
	})
	_, err := call(dial(t, "", address, ""), kafka.NoNode, &kmsg.FetchRequest{Version: 13})
	expect(t, err, "")
}
