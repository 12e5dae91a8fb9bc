//go:build integration && linux

package costs

import (
	"os"
	"path/filepath"

	"github.com/gregorhq/gregor/test/harness"
)

// idleSinks times file sinks that share a topic. The size is their number.
func idleSinks(in input) work {
	return func(s *site) turn {
		f := s.newFeed(in, 1000)
		var files []string
		await := func() error {
			return harness.Await(s.Context(), patience, func() error {
				var got int
				for _, file := range files {
					content, _ := os.ReadFile(file) // the sink may have yet to create it
					got += lines(content)
				}
				return expect(got, f.records*len(files))
			})
		}
		return func(sinks int) (cost, error) {
			for len(files) < sinks {
				files = append(files, s.startFileSink(f.topic.name))
			}
			s.check(await())
			return f.idle(await)
		}
	}
}

func (s *site) startFileSink(topic string) (file string) {
	name := uniqueName("sink")
	file = filepath.Join(s.sinkDir, name)
	s.gregor("connector", "create", "name="+name, "connector.class=FileStreamSink", "file="+file, "topics="+topic)
	s.Cleanup(func() { s.gregor("connector", "delete", name) })
	return file
}
