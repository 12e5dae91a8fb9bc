// Package sources connects links with the clusters that they copy.
//
// A link decides itself where its requests go and when to repeat them. So franz-go only logs in, negotiates versions and
// frames requests: it does not route, split, cache or retry them.
package sources

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/link"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/kit"
)

const (
	// maxSilence is how long a broker may send nothing while a call waits.
	maxSilence = 5 * time.Second
	// choiceTime is how long one broker gets the requests for any broker. One that has lost its controller still answers,
	// with metadata that grows old.
	choiceTime = 30 * time.Second
)

// Dialer returns the dialer of a node with the given configs.
func Dialer(node config.Layers) link.Dial {
	files := kit.Files{Users: "links", Dir: node.String(kit.FilesSetting), PluginPath: config.SplitList(node.String("plugin.path")),
		Realms: node.String(config.RealmsFile), Providers: map[string]func(path, key string) (string, error){"file": kit.FromProperties}}
	return func(spec wire.LinkSpec) link.Source {
		s := &source{spec: spec, files: files, lines: map[route]*line{}}
		s.ctx, s.cancel = context.WithCancel(context.Background())
		s.settings = sync.OnceValues(s.load)
		return s
	}
}

type source struct {
	spec   wire.LinkSpec
	files  kit.Files
	ctx    context.Context
	cancel context.CancelFunc

	mu       sync.Mutex // never held during I/O
	settings func() (*settings, error)
	user     string
	lines    map[route]*line
	brokers  map[kafka.NodeID]string // addresses
	chosen   string
	chosenAt time.Time
}

func (s *source) Close() { s.cancel() }

func (s *source) User() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.user
}

func (s *source) Call(to kafka.NodeID, request kmsg.Request, answered func(kmsg.Response, error)) {
	go func() { answered(s.call(to, capped{request, request.GetVersion()})) }()
}

// capped is a request with a highest version. Unlike kgo.MaxVersions, it needs no list of the requests that links send.
type capped struct {
	kmsg.Request
	version int16
}

func (c capped) MaxVersion() int16 { return c.version }

func (s *source) call(to kafka.NodeID, request capped) (kmsg.Response, error) {
	if address := s.address(to); address != "" {
		response, err := s.send(address, request)
		if err == nil || to != kafka.NoNode || errors.Is(err, errSilent) {
			return response, err
		}
	}
	address, err := s.choose()
	if err != nil {
		return nil, err
	}
	if to != kafka.NoNode {
		if address = s.address(to); address == "" {
			return nil, fmt.Errorf("broker %d of the source is not running", to)
		}
	}
	return s.send(address, request)
}

// address returns "" if the address is unknown.
func (s *source) address(of kafka.NodeID) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if of == kafka.NoNode && time.Since(s.chosenAt) < choiceTime {
		return s.chosen
	}
	return s.brokers[of]
}

// choose returns the address that answers first. It tries them all within a second, so silent ones do not add up.
func (s *source) choose() (address string, err error) {
	addresses, err := seeds(s.spec.From)
	if err != nil {
		return "", err
	}
	s.mu.Lock()
	addresses = slices.AppendSeq(addresses, maps.Values(s.brokers))
	s.mu.Unlock()
	slices.Sort(addresses)
	addresses = slices.Compact(addresses)
	results, errs, done := make(chan int, len(addresses)), make([]error, len(addresses)), make(chan struct{})
	defer close(done)
	for turn, i := range rand.Perm(len(addresses)) {
		go func() {
			select {
			case <-done:
			case <-time.After(time.Duration(turn) * time.Second / time.Duration(max(len(addresses), 10))):
				_, errs[i] = s.send(addresses[i], capped{&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}, 11})
				results <- i
			}
		}()
	}
	for range addresses {
		if i := <-results; errs[i] == nil {
			s.mu.Lock()
			s.chosen, s.chosenAt = addresses[i], time.Now()
			s.mu.Unlock()
			return addresses[i], nil
		}
	}
	// A broker that refuses the link says more than one that is down.
	return "", errs[max(0, slices.IndexFunc(errs, func(err error) bool { return !errors.Is(err, errSilent) && !errors.Is(err, errUnreachable) }))]
}

func (s *source) send(address string, request capped) (response kmsg.Response, err error) {
	r := route{address, request.Key() == kmsg.Fetch.Int16()}
	for range 2 { // the broker may have closed an idle connection
		var l *line
		if l, err = s.line(r); err != nil {
			break
		}
		// A fetch advances its session, so it cannot be repeated.
		if response, err = l.send(request); err == nil || r.fetches || !l.served.Load() || errors.Is(err, errSilent) {
			break
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		if s.chosen == address {
			s.chosen = ""
		}
		s.settings = sync.OnceValues(s.load) // a file may have a new password or certificate
		return nil, err
	}
	if m, ok := response.(*kmsg.MetadataResponse); ok && len(m.Brokers) > 0 {
		s.brokers = map[kafka.NodeID]string{}
		for _, b := range m.Brokers {
			s.brokers[kafka.NodeID(b.NodeID)] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		}
	}
	return response, nil
}

// line returns the line of a route, or a new one if that has failed.
func (s *source) line(r route) (*line, error) {
	s.mu.Lock()
	l, load := s.lines[r], s.settings
	s.mu.Unlock()
	if l != nil && l.ctx.Err() == nil {
		return l, nil
	}
	settings, err := load()
	if err != nil {
		return nil, fmt.Errorf("the link's settings: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.lines, func(_ route, l *line) bool { return l.ctx.Err() != nil })
	if s.lines[r] == nil {
		if l, err = newLine(s.ctx, r.address, settings); err != nil {
			return nil, err
		}
		s.lines[r], s.user, l.proven = l, settings.user, s.brokers != nil
	}
	return s.lines[r], nil
}
