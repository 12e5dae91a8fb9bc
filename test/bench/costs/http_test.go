//go:build integration && linux

package costs

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// request returns the body of a successful response.
func (s *site) request(method, path, contentType string, body []byte) ([]byte, error) {
	request, err := http.NewRequestWithContext(s.Context(), method, s.url(path), bytes.NewReader(body))
	s.check(err)
	request.Header.Set("Content-Type", contentType)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	output, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s: %s", path, response.Status, output)
	}
	return output, err
}

// fetch times one request, and checks its response.
func (s *site) fetch(records int, check answer, method, path string, body []byte) (cost, error) {
	var output []byte
	c, err := s.inNode(records, func() (err error) {
		output, err = s.request(method, path, "application/json", body)
		return err
	})
	if err != nil {
		return c, err
	}
	return c, check(output, records)
}

func restReads(in input) work {
	return func(s *site) turn {
		return func(records int) (cost, error) {
			path := s.expand("/rest/v1/topics/{topic}/records?until=end", in, records)
			return s.fetch(records, lineEach, http.MethodGet, path, nil)
		}
	}
}

func oneOffOverHTTP(in input, check answer, query string) work {
	return func(s *site) turn {
		return func(records int) (cost, error) {
			body := fmt.Appendf(nil, `{"sql": %q}`, s.expand(query, in, records))
			return s.fetch(records, check, http.MethodPost, "/v1/sql/rows", body)
		}
	}
}

// jsonCount takes one row whose column n counts the records.
func jsonCount(output []byte, records int) error {
	var result struct{ Rows [1]struct{ N int } }
	if err := json.Unmarshal(output, &result); err != nil {
		return err
	}
	return expect(result.Rows[0].N, records)
}

func tenJSONRows(output []byte, _ int) error {
	var result struct{ Rows []any }
	if err := json.Unmarshal(output, &result); err != nil {
		return err
	}
	return expect(len(result.Rows), 10)
}

// sends times the node while it gets requests of so many values, one after the other.
func sends(in input, perRequest int, connect func(s *site, topic string) (send func(values [][]byte) error)) work {
	return func(s *site) turn {
		topic := s.createTopic(uniqueName("sent"), in).name
		send := connect(s, topic)
		return s.adding(topic, func(records int) (cost, error) {
			var values [][]byte
			for _, cells := range s.records(in.shape, batch{0, records, records}) {
				values = append(values, in.format.encode(nil, in.shape, cells))
			}
			return s.inNode(records, func() error {
				for some := range slices.Chunk(values, perRequest) {
					if err := send(some); err != nil {
						return err
					}
				}
				return nil
			})
		})
	}
}

// overREST uses version 2 of Confluent's API.
func overREST(s *site, topic string) func([][]byte) error {
	return func(values [][]byte) error {
		body := fmt.Appendf(nil, `{"records":[{"value":%s}]}`, bytes.Join(values, []byte(`},{"value":`)))
		_, err := s.request(http.MethodPost, "/rest/topics/"+topic, "application/vnd.kafka.json.v2+json", body)
		return err
	}
}

func overKafka(s *site, topic string) func([][]byte) error {
	client := s.client(kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0))
	return func(values [][]byte) error {
		var records []*kgo.Record
		for _, value := range values {
			records = append(records, kgo.SliceRecord(value))
		}
		return client.ProduceSync(s.Context(), records...).FirstErr()
	}
}
