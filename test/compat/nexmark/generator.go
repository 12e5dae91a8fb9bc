// Package nexmark has the events and the queries of Nexmark, a benchmark for stream processors that models an auction site.
//
// Tucker, Tufte, Papadimos and Maier defined it in "NEXMark: A Benchmark for Queries over Data Streams". Apache Beam and the project
// github.com/nexmark/nexmark have added queries, hot keys and sizes. This package follows the definition of the latter.
//
// DuckDB says what each query must give. "make compat-nexmark" checks Gregor's results, and "make bench-sql" measures the continuous queries.
package nexmark

import (
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"time"
)

// Of each 50 events, the first is a person, the next three are auctions, and the others are bids.
const cycle, auctionsInCycle = 50, 3

const (
	firstID, firstCategory, categories = 1000, 10, 5
	activePersons, openAuctions        = 1000, 100
	lead                               = 10  // an event may name one of so many persons or auctions that have yet to come
	hotSpan                            = 100 // the hot person or auction changes after so many new ones
	channels, sideInputRows            = 10_000, 10_000
	// The average sizes count eight bytes for a number or a time, and leave out JSON's syntax, and a bid's channel and URL.
	personBytes, auctionBytes, bidBytes = 200, 500, 100

	idsInRound = 1_000_000_000 // more than any price

	timeLayout  = "2006-01-02 15:04:05.000"
	closingTime = "23:00:00.001"
)

// Input describes a sequence of events. With another Day, only their dates differ.
type Input struct {
	Seed   uint64
	Events int
	Day    time.Time     // the midnight at which they begin
	Gap    time.Duration // between two events
	// Round gives the persons and auctions other ids, and CategoryRound does that for the categories. Rows do not depend on either.
	Round, CategoryRound int
}

// Event is a JSON record for the table of its name.
type Event struct {
	Table string
	Value []byte
}

// All returns the events in the order of their times.
func (in Input) All() iter.Seq[Event] {
	return func(yield func(Event) bool) {
		g := newGenerator(in)
		for n := range in.Events {
			if !yield(g.event(n)) {
				return
			}
		}
	}
}

// closingEvent returns one that is hours later than the others. Its ids are below the first one, and results with those do not count.
func (in Input) closingEvent(table string, n int) Event {
	fields := map[string]string{
		"person":  `"id":%[1]d,"name":""`,
		"auction": `"id":%[1]d,"seller":%[1]d`,
		"bid":     `"auction":%[1]d,"bidder":%[1]d,"price":1,"channel":"","url":""`,
	}
	lastDay := in.Day.Add(time.Duration(in.Events) * in.Gap).Format(time.DateOnly)
	return Event{table, fmt.Appendf(nil, `{`+fields[table]+`,"dateTime":"%[2]s %[3]s","extra":""}`, n, lastDay, closingTime)}
}

func (in Input) id(n int) int { return in.Round*idsInRound + firstID + n }

func sideInputRow(key int) []byte { return fmt.Appendf(nil, `{"key":%d,"value":"%[1]d"}`, key) }

type channel struct{ name, url string }

type generator struct {
	Input
	*rand.Rand
	letters                 string
	hotChannels, channels   []channel
	lastPerson, lastAuction int // they count from 0
}

func newGenerator(in Input) *generator {
	g := &generator{Input: in, Rand: rand.New(rand.NewPCG(in.Seed, 0))}
	letters := make([]byte, 1<<20)
	for i := range letters {
		letters[i] = byte('a' + g.IntN(26))
	}
	g.letters = string(letters)
	for _, name := range []string{"Google", "Facebook", "Baidu", "Apple"} {
		g.hotChannels = append(g.hotChannels, channel{name, g.url()})
	}
	for i := range channels {
		c := channel{fmt.Sprint("channel-", i), g.url()}
		if !g.oneIn(10) {
			c.url += fmt.Sprint("&channel_id=", g.Int32())
		}
		g.channels = append(g.channels, c)
	}
	return g
}

func (g *generator) event(n int) Event {
	at, place := g.Day.Add(time.Duration(n)*g.Gap), n%cycle
	switch {
	case place == 0:
		g.lastPerson = n / cycle
		return Event{"person", g.person(at)}
	case place <= auctionsInCycle:
		g.lastAuction = n/cycle*auctionsInCycle + place - 1
		return Event{"auction", g.auction(at)}
	}
	return Event{"bid", g.bid(at)}
}

func (g *generator) person(at time.Time) []byte {
	name := g.pick("Peter", "Paul", "Luke", "John", "Saul", "Vicky", "Kate", "Julie", "Sarah", "Deiter", "Walter") + " " +
		g.pick("Shultz", "Abrams", "Spencer", "White", "Bartels", "Walton", "Smith", "Jones", "Noris")
	email := g.word(7) + "@" + g.word(5) + ".example"
	card := fmt.Sprintf("%04d %04d %04d %04d", g.IntN(10_000), g.IntN(10_000), g.IntN(10_000), g.IntN(10_000))
	city := g.pick("Phoenix", "Los Angeles", "San Francisco", "Boise", "Portland", "Bend", "Redmond", "Seattle", "Kent", "Cheyenne")
	state := g.pick("AZ", "CA", "ID", "OR", "WA", "WY")
	extra := g.padding(personBytes - 8 - len(name+email+card+city+state))
	return fmt.Appendf(nil, `{"id":%d,"name":"%s","emailAddress":"%s","creditCard":"%s","city":"%s","state":"%s","dateTime":"%s","extra":"%s"}`,
		g.id(g.lastPerson), name, email, card, city, state, at.Format(timeLayout), extra)
}

func (g *generator) auction(at time.Time) []byte {
	seller := hot(g.lastPerson)
	if g.oneIn(4) {
		seller = g.recent(g.lastPerson, activePersons)
	}
	usualLength := openAuctions * cycle / auctionsInCycle * g.Gap
	expires := at.Add(time.Millisecond + time.Duration(g.Int64N(int64(2*usualLength))))
	item, description, initialBid := g.word(20), g.word(100), g.price()
	extra := g.padding(auctionBytes - 6*8 - len(item) - len(description))
	return fmt.Appendf(nil, `{"id":%d,"itemName":"%s","description":"%s","initialBid":%d,"reserve":%d,"dateTime":"%s","expires":"%s",`+
		`"seller":%d,"category":%d,"extra":"%s"}`, g.id(g.lastAuction), item, description, initialBid, initialBid+g.price(),
		at.Format(timeLayout), expires.Format(timeLayout), g.id(seller), g.CategoryRound*idsInRound+firstCategory+g.IntN(categories), extra)
}

func (g *generator) bid(at time.Time) []byte {
	auction, bidder, c := hot(g.lastAuction), hot(g.lastPerson)+1, g.hotChannels[g.IntN(len(g.hotChannels))]
	if g.oneIn(2) {
		auction = g.recent(g.lastAuction, openAuctions)
	}
	if g.oneIn(4) {
		bidder = g.recent(g.lastPerson, activePersons)
	}
	if g.oneIn(2) {
		c = g.channels[g.IntN(channels)]
	}
	return fmt.Appendf(nil, `{"auction":%d,"bidder":%d,"price":%d,"channel":"%s","url":"%s","dateTime":"%s","extra":"%s"}`,
		g.id(auction), g.id(bidder), g.price(), c.name, c.url, at.Format(timeLayout), g.padding(bidBytes-4*8))
}

func hot(last int) int { return last - last%hotSpan }

// recent returns one of the latest persons or auctions, or one that is about to come.
func (g *generator) recent(last, count int) int {
	first := max(last+1-count, 0)
	return first + g.IntN(last+1+lead-first)
}

// price is in cents, and as likely in each of six orders of magnitude.
func (g *generator) price() int { return int(math.Round(100 * math.Pow(10, 6*g.Float64()))) }

func (g *generator) url() string {
	return fmt.Sprintf("https://www.example.com/%s/%s/%s/item.htm?query=1", g.word(5), g.word(5), g.word(5))
}

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func (g *generator) pick(among ...string) string { return among[g.IntN(len(among))] }

func (g *generator) word(limit int) string { return g.text(3 + g.IntN(limit-3)) }

// padding differs from its average size by up to a fifth.
func (g *generator) padding(size int) string { return g.text(size - size/5 + g.IntN(2*(size/5)+1)) }

func (g *generator) text(size int) string { return g.letters[g.IntN(len(g.letters)-size):][:size] }
