package peer

import (
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// names is a Verifier for one name, and dials the node to which the name resolves. A node answers each ForwardRequest
// with the text of its introduction.
type names struct {
	expected atomic.Pointer[Expectation]
	resolved atomic.Pointer[Introduction]

	mu     sync.Mutex
	wrong  int // reports of a wrong node
	dialed int
}

var (
	theName  = Address{"node-1", 9092}
	nodeOne  = Introduction{Cluster: "ours", Node: 1, HasAddress: true}
	expected = Expectation{Cluster: "ours", Node: 1}
	// withoutGreetings stands for a node that answers a greeting like any ApiVersions request.
	withoutGreetings = Introduction{Cluster: "old"}
)

func newNames(t *testing.T, e Expectation, at Introduction) (*names, *Sockets) {
	n, s := new(names), New("test")
	n.expected.Store(&e)
	n.resolved.Store(&at)
	s.VerifyWith(n)
	s.dial = func(string, time.Duration) (net.Conn, error) {
		client, server := net.Pipe()
		go serveAs(*n.resolved.Load(), server)
		return client, nil
	}
	t.Cleanup(s.Close)
	return n, s
}

func (n *names) Expect(Address) Expectation     { return *n.expected.Load() }
func (n *names) Introduce(Address) Introduction { return Introduction{} }

func (n *names) Dialled(_ Address, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.dialed++; errors.As(err, new(*WrongNodeError)) {
		n.wrong++
	}
}

func (n *names) counts() (dialed, wrong int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.dialed, n.wrong
}

func serveAs(own Introduction, conn net.Conn) {
	defer conn.Close()
	for in := wire.NewFrameReader(conn); ; {
		frame, err := in.Next()
		if err != nil {
			return
		}
		h, _ := wire.ParseHeader(frame)
		request, _ := wire.Decode(h.Key, h.Version, h.Body)
		var response kmsg.Response = &wire.ForwardResponse{Frame: []byte(own.String())}
		if greeting, ok := request.(*kmsg.ApiVersionsRequest); ok && own == withoutGreetings {
			response = greeting.ResponseKind()
		} else if ok {
			response = own.Response()
		}
		if _, err := conn.Write(wire.AppendResponse(nil, h.Correlation, response)); err != nil {
			return
		}
	}
}

// awaitAnswerFrom calls until a node answers. A connection that stays with another node makes the test hang.
func awaitAnswerFrom(s *Sockets, class Class, wanted Introduction) {
	for {
		if answer, _ := ask(s, theName, class, "", ""); answer == wanted.String() {
			return
		}
		time.Sleep(time.Millisecond)
	}
}

func TestNoClassStaysWithAWrongNode(t *testing.T) {
	var all sync.WaitGroup
	defer all.Wait()
	for name, c := range map[string]struct {
		found Introduction
		asked []Class // the classes whose requests it may get
	}{
		"another member":                 {Introduction{Cluster: "ours", Node: 2}, []Class{Quorum, Metadata}},
		"a neighbour":                    {Introduction{Cluster: "theirs", Node: 1}, nil},
		"a second cluster with the name": {Introduction{Cluster: "theirs", Node: 1, HasAddress: true}, []Class{Quorum}},
		"an empty node":                  {Introduction{Empty: true, Node: kafka.NoNode, HasAddress: true}, nil},
	} {
		for class := Quorum; class <= LinkCommands; class++ {
			all.Go(func() {
				n, s := newNames(t, expected, c.found)
				_, err := ask(s, theName, class, "", "")
				if mayAsk := slices.Contains(c.asked, class); mayAsk != (err == nil) || err != nil && !errors.Is(err, ErrNoConnection) {
					t.Errorf("%s, class %d: got the error %v", name, class, err)
				}
				if _, wrong := n.counts(); wrong != 1 {
					t.Errorf("%s, class %d: %d reports of the wrong node", name, class, wrong)
				}
				n.resolved.Store(&nodeOne)
				awaitAnswerFrom(s, class, nodeOne)
			})
		}
	}
}

func TestConnectionToTheRightNodeStaysOpen(t *testing.T) {
	for _, found := range []Introduction{nodeOne, {Cluster: "ours", Node: 1}} {
		n, s := newNames(t, expected, found)
		for range 3 {
			if _, err := ask(s, theName, Records, "", ""); err != nil {
				t.Fatal(err)
			}
		}
		if dialed, wrong := n.counts(); dialed != 1 || wrong != 0 {
			t.Errorf("%+v: %d connections, %d of them wrong", found, dialed, wrong)
		}
	}
}

func TestConnectionIsCheckedAgainWhenTheMetadataArrives(t *testing.T) {
	other := Introduction{Cluster: "ours", Node: 2}
	n, s := newNames(t, Expectation{Cluster: "ours", Node: kafka.NoNode}, other)
	awaitAnswerFrom(s, Quorum, other)
	n.resolved.Store(&nodeOne)
	n.expected.Store(&expected)
	if answer, err := ask(s, theName, Quorum, "", ""); answer != nodeOne.String() {
		t.Errorf("got an answer from %q, or the error %v", answer, err)
	}
}

func TestNodeWithoutGreetingsGetsNoRequest(t *testing.T) {
	n, s := newNames(t, expected, withoutGreetings)
	if answer, err := ask(s, theName, Quorum, "", ""); !errors.Is(err, ErrTooOld) {
		t.Errorf("got an answer from %q, or the error %v", answer, err)
	}
	n.resolved.Store(&nodeOne)
	awaitAnswerFrom(s, Quorum, nodeOne)
}
