package server

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

const (
	// A shortage is reported once requests have been late by noticeableWait for reportAfter in all, without a break of shortageBreak.
	noticeableWait = 250 * time.Millisecond
	reportAfter    = 2 * time.Second
	shortageBreak  = 30 * time.Second
	// maxDelayGap is how much of the time between two delays counts.
	maxDelayGap = 500 * time.Millisecond
	// reportInterval is how often the report is renewed, and maxHolders how many holders it names.
	reportInterval = time.Second
	maxHolders     = 3
	// A report leaves out a client that holds less than 1/minorHolder of what the first one holds.
	minorHolder = 10
)

// A Shortage describes a time at which clients have waited for memory, or have been closed for lack of it.
type Shortage struct {
	At      time.Time
	Holders []Holder // the largest first
}

// A Holder is the memory that the connections of one client hold.
type Holder struct {
	ClientID, User string
	Purpose        string // of the largest part, such as "slow uploads"
	Address        string // of the connection that holds most
	Connections    int
	Bytes          int64
}

// LastShortage returns the latest shortage, or nil.
func (s *Server) LastShortage() *Shortage { return s.shortage.Load() }

// delays adds up the time for which clients have been kept waiting. It is used by the watching goroutine only.
type delays struct {
	total     time.Duration
	last      time.Time
	lastShort int64 // Stats.ShortenedFetches at the last look
	lastStall int64 // the same for Stats.Stalled
}

// noteDelays renews the report if clients have waited for long enough, or have been closed.
func (s *Server) noteDelays(all []*conn, d *deficit, now time.Time) {
	stalled := s.Stats.Stalled.Load()
	hasClosed := stalled > s.delays.lastStall
	s.delays.lastStall = stalled
	isDelaying := d.longestWait >= noticeableWait || d.hasShortened || s.config.Responses.Free() < 0
	if now.Sub(s.delays.last) > shortageBreak {
		s.delays.total = 0
	}
	if isDelaying {
		s.delays.total += min(now.Sub(s.delays.last), maxDelayGap)
		s.delays.last = now
	}
	isWorthReporting := isDelaying && s.delays.total >= reportAfter || hasClosed || s.excess() > 0
	if last := s.shortage.Load(); !isWorthReporting || last != nil && now.Sub(last.At) < reportInterval {
		return
	}
	s.shortage.Store(&Shortage{At: now, Holders: largestHolders(all)})
}

// holding is the memory of one client.
type holding struct {
	Holder
	byPurpose map[string]int64
	most      int64 // of one connection
}

func (h *holding) add(c *conn) {
	total := c.held.total()
	h.Connections++
	h.Bytes += total
	if total > h.most {
		h.most, h.Address = total, c.peer.RemoteHost
	}
	for u, purpose := range purposes {
		h.byPurpose[purpose] += c.held.bytes[u].Load()
		if h.byPurpose[purpose] > h.byPurpose[h.Purpose] {
			h.Purpose = purpose
		}
	}
}

// largestHolders groups the connections by client id and user. The instances of a service have many addresses.
func largestHolders(all []*conn) (holders []Holder) {
	clients := map[Holder]*holding{}
	for _, c := range all {
		if c.clientID.Load() == nil { // its peer may still change
			continue
		}
		client := Holder{ClientID: c.client(), User: c.peer.User}
		if clients[client] == nil {
			clients[client] = &holding{Holder: client, byPurpose: map[string]int64{}}
		}
		clients[client].add(c)
	}
	for _, h := range slices.SortedFunc(maps.Values(clients), func(a, b *holding) int { return cmp.Compare(b.Bytes, a.Bytes) }) {
		if len(holders) == 0 || len(holders) < maxHolders && h.Bytes >= holders[0].Bytes/minorHolder {
			holders = append(holders, h.Holder)
		}
	}
	return holders
}
