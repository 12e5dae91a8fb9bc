//go:build integration && linux

package costs

import "time"

// quiet times grouping queries that share a topic, which gets so many records a second. The size is the number of queries.
func quiet(in input, perSecond int) work {
	return func(s *site) turn {
		f := s.newFeed(in, 1000)
		return func(queries int) (cost, error) {
			for f.queries < queries {
				s.Cleanup(f.start(asJSON, "SELECT {id}, COUNT(*) AS n, MAX({amount}) AS most FROM {feed} GROUP BY {id}"))
			}
			s.check(f.await())
			if perSecond == 0 {
				return f.idle(f.await)
			}
			return f.trickle(perSecond)
		}
	}
}

// idle first lets the topic's readers settle. A record after the measurement shows that they were still running.
func (f *feed) idle(await func() error) (cost, error) {
	time.Sleep(*quietTurns / 2)
	began := time.Now()
	before, _ := f.nodeTotals()
	time.Sleep(*quietTurns)
	after, _ := f.nodeTotals()
	c := cost{seconds: after - before, per: time.Since(began).Seconds()}
	f.add(f.writer, 1)
	return c, await()
}

// trickle counts the seconds of its input, so that queries that fall behind do not seem cheaper.
func (f *feed) trickle(perSecond int) (cost, error) {
	gap := time.Second / time.Duration(perSecond)
	records := max(int(*quietTurns/gap), 1)
	ticks := time.Tick(gap)
	write := func() {
		for range records {
			<-ticks
			f.add(f.writer, 1)
		}
	}
	write() // queries take a few seconds to notice a trickle
	c, err := f.inNode(records, func() error {
		write()
		return f.await()
	})
	c.per /= float64(perSecond)
	return c, err
}
