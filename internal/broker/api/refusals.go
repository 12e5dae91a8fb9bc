package api

import (
	"container/list"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// refusals counts requested operations that no ACL allows, so that administrators can find out which permissions a user
// needs. It covers only resources that clients named explicitly, not those filtered out of a list.
type refusals struct {
	max int // the maximum length of recent, to bound memory use

	mu        sync.Mutex
	all       map[refusedOperation]*list.Element // the elements of recent
	recent    list.List                          // of *refusalCount, most recent first
	forgotten *refusalCount                      // the most recently evicted entry, or nil
}

type refusedOperation struct {
	principal auth.Principal
	operation auth.Operation
	resource  auth.ResourceType
	name      string
}

type refusalCount struct {
	refusedOperation
	times int64
	last  time.Time
}

const (
	maxRefusals     = 1000
	maxWithoutLogin = 5000 // the length limit for the list of clients that have not logged in
	// maxRefusedName is longer than any name that an ACL can contain.
	maxRefusedName = 2048
)

// add counts a refusal. When the list is full, it evicts the least recently seen entry.
func (f *refusals) add(r refusedOperation, now time.Time) {
	if len(r.name)+len(r.principal.Name) > maxRefusedName {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.all == nil {
		f.all = map[refusedOperation]*list.Element{}
	}
	e := f.all[r]
	if e == nil {
		if len(f.all) >= f.max {
			f.forgotten = f.recent.Remove(f.recent.Back()).(*refusalCount)
			delete(f.all, f.forgotten.refusedOperation)
		}
		e = f.recent.PushFront(&refusalCount{refusedOperation: r})
		f.all[r] = e
	}
	f.recent.MoveToFront(e)
	c := e.Value.(*refusalCount)
	c.times++
	c.last = now
}

// refuse handles an operation that no ACL allows. It reports whether the client may perform it anyway because
// authorizer.mode is "observe".
func (s *session) refuse(o auth.Operation, resource auth.ResourceType, name string) bool {
	s.api.refusals.add(refusedOperation{s.principal, o, resource, name}, s.api.Runtime.Now())
	s.api.Stats.Denied.Add(resource)
	reason := s.groupDenial(o, resource, name)
	if reason != "" {
		s.api.Stats.DeniedByGroup.Add(s.caller().Groups.State())
	}
	granted := s.api.observes()
	s.audit(AuditEvent{Type: AuditAuthorization, Subject: resource.String() + "/" + AuditText(name), Operation: o.String(), Granted: granted,
		Reason: reason})
	return granted
}

// withoutLoginInterval limits how often an unauthenticated session is counted: at most once per interval.
const withoutLoginInterval = time.Minute

// countWithoutLogin records an unauthenticated client, so that administrators can find it before they require all
// clients to log in.
func (s *session) countWithoutLogin(clientID []byte) {
	if s.api.Authorizer == nil || s.peer.TLS || s.forwarded || s.principal != auth.Anonymous {
		return
	}
	if now := s.api.Runtime.Now(); now.Sub(s.counted) >= withoutLoginInterval {
		s.counted = now
		kind, name, _ := strings.Cut(auth.WithoutLogin, ":")
		s.api.withoutLogin.add(refusedOperation{principal: auth.Principal{Type: kind, Name: name}, name: s.peer.RemoteHost + " " + AuditText(string(clientID))}, now)
	}
}

// authorizerMode is the config key that controls whether permissions are enforced.
const authorizerMode = "authorizer.mode"

// observes reports whether authorizer.mode is "observe", in which case clients may perform operations that no ACL
// allows. It is called for every item that is filtered out of a list, so it caches the result until the metadata
// changes.
func (a *API) observes() bool {
	image := a.Image()
	version := (image.Offset() + 2) << 1 // never 0; the lowest bit holds the result
	if known := a.observed.Load(); known&^1 == version {
		return known&1 == 1
	}
	observes := a.Layers(image, "").String(authorizerMode) == "observe"
	if observes {
		version++
	}
	a.observed.Store(version)
	return observes
}

// refusalsOf returns the list that contains a principal's refusals.
func (a *API) refusalsOf(principal string) *refusals {
	if principal == auth.WithoutLogin {
		return &a.withoutLogin
	}
	return &a.refusals
}

func (f *refusals) count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.all)
}

// refusals returns the DescribeConfigs result for a resource of type auth.RefusalsResource, whose name is a principal.
// Each of the principal's refused operations becomes one config entry.
func (d *describer) refusals() (all describedConfigs) {
	add := func(c *refusalCount, name string) {
		one := kmsg.NewDescribeConfigsResponseResourceConfig()
		one.Name = fmt.Sprintf("%d %d %s", c.operation, c.resource, name)
		one.Value, one.ReadOnly = kmsg.StringPtr(fmt.Sprintf("%d %d", c.times, c.last.UnixMilli())), true
		one.ConfigType = kmsg.ConfigType(config.String)
		all = append(all, one)
	}
	f := d.api.refusalsOf(d.want.ResourceName)
	f.mu.Lock()
	defer f.mu.Unlock()
	for e := f.recent.Front(); e != nil; e = e.Next() {
		if c := e.Value.(*refusalCount); c.principal.String() == d.want.ResourceName {
			add(c, c.name)
		}
	}
	if f.forgotten != nil && d.want.ResourceName == auth.WithoutLogin {
		add(f.forgotten, " ") // an entry without an address tells the client that the list is incomplete
	}
	return all
}
