package kerberos

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"
)

const (
	// reuseTime is how long a client uses a ticket before it asks for a new one, in case the service has a new key.
	reuseTime = time.Minute
	// renewalTimeout is how long it then waits for the KDCs, before it goes on with a ticket that is still valid.
	renewalTimeout = 3 * time.Second
)

// wallet has the tickets of the process, so that they outlast the clients that links and connectors replace after a failure.
var wallet = keptTickets{tickets: map[ticketName]held{}}

type keptTickets struct {
	mu      sync.Mutex
	tickets map[ticketName]held
}

// ticketName has the login's file, so that nobody gets a ticket without access to the secret behind it.
type ticketName struct {
	login          Login
	owner, service string
}

func (k *keptTickets) get(name ticketName) held {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.tickets[name]
}

func (k *keptTickets) put(name ticketName, h held) {
	k.mu.Lock()
	defer k.mu.Unlock()
	h.at = time.Now()
	maps.DeleteFunc(k.tickets, func(_ ticketName, other held) bool { return other.end.Before(h.at) })
	k.tickets[name] = h
}

// ticketFor returns a ticket from the cache's file, the wallet or a KDC.
func (id *identity) ticketFor(ctx context.Context, service string) (held, error) {
	if h, isCached := id.cached[service]; isCached {
		return h, nil
	}
	name := ticketName{id.login, id.String(), service}
	earlier := wallet.get(name)
	isValid := time.Until(earlier.end) > renewalTimeout
	if isValid && time.Since(earlier.at) < reuseTime {
		return earlier, nil
	}
	if isValid {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, renewalTimeout)
		defer cancel()
	}
	h, err := id.obtain(ctx, service)
	if isValid && errors.Is(err, errNoKDC) {
		h, err = earlier, nil
	}
	if err == nil {
		wallet.put(name, h)
	}
	return h, err
}
