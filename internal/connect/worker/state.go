package worker

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// The states of connectors and tasks.
const (
	running    = "RUNNING"
	paused     = "PAUSED"
	stopped    = "STOPPED"
	failed     = "FAILED"
	unassigned = "UNASSIGNED"
	restarting = "RESTARTING"
	started    = "STARTED" // used only as a connector's target state
)

// state is the content of the worker's three topics: configurations, offsets and statuses. The records use Kafka
// Connect's format, so Gregor's workers can replace Kafka Connect workers and vice versa.
type state struct {
	config Options
	logger *slog.Logger
	level  *logLevel

	mu         sync.Mutex
	connectors map[string]*connector
	statuses   map[string]status                    // by the part of the key after "status-"
	topics     map[string][]string                  // the topics that a connector has used
	positions  map[string]map[string]sourcePosition // by connector and canonical(source)
	restarts   []restart                            // restart commands that have not been carried out yet
	live       bool                                 // caught up with the topics; until then, commands are ignored
	// commits counts the commit records of all connectors, so that a recreated connector never repeats a generation.
	commits int
}

// connector is the desired state of a connector.
type connector struct {
	foreign bool // another Connect cluster runs it, and config is nil; see applyOwner

	config   map[string]string
	migrated []string            // the options that have their former defaults
	target   string              // started, paused or stopped
	tasks    []map[string]string // the task configurations; nil if they are not known
	// generation changes when the tasks must restart. planned reports whether the task configurations were generated
	// from the current config.
	generation int
	planned    bool

	written map[int]map[string]string // task configurations; they take effect with the next commit record
	applied map[string]string         // the config from which the task configurations were generated

	warned []warning                // about config; nil until they are needed
	trials map[string]*sourceTrials // of a sink with upserts, by source

	halts int // how often it was paused or stopped; the leader may see a stop and the resumption at once
}

type status struct {
	State      string  `json:"state"`
	Trace      *string `json:"trace"`
	WorkerID   string  `json:"worker_id"`
	Generation int     `json:"generation"`
	Version    string  `json:"version,omitempty"`
	Progress   string  `json:"progress,omitempty"` // only Gregor has this field; see connect.Reporter
	Reached    int64   `json:"reached,omitempty"`  // likewise; see host.ChangeSource
	Trouble
	TableList
	Failure *host.Failure     `json:"failure,omitempty"`
	Query   *host.QueryStatus `json:"query,omitempty"`
	Request *queryRequest     `json:"request,omitempty"`
}

// sourcePosition is what Kafka Connect calls a source offset, together with its source partition (see
// connect.SourceRecord).
type sourcePosition struct {
	key      []byte // the record's original key; Java may order the same fields differently than Gregor does
	value    []byte
	source   map[string]any
	position map[string]any
}

type restart struct {
	Connector    string `json:"-"`
	IncludeTasks bool   `json:"include-tasks"`
	OnlyFailed   bool   `json:"only-failed"`
	Task         *int   `json:"task,omitempty"` // restart only this task; a Gregor extension
}

func newState(config Options, level *logLevel) *state {
	return &state{config: config, logger: config.Logger, level: level, connectors: map[string]*connector{}, statuses: map[string]status{}, topics: map[string][]string{},
		positions: map[string]map[string]sourcePosition{}}
}

// apply applies a record from one of the three topics.
func (s *state) apply(r *kgo.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var err error
	switch r.Topic {
	case s.config.ConfigTopic:
		err = s.applyConfig(string(r.Key), r.Value)
		s.applyOwner(r)
	case s.config.StatusTopic:
		err = s.applyStatus(string(r.Key), r.Value)
	case s.config.OffsetTopic:
		err = s.applyPosition(r.Key, r.Value)
	}
	if err != nil {
		s.logger.Warn("ignoring a record", "topic", r.Topic, "partition", r.Partition, "offset", r.Offset, "error", err)
	}
}

func (s *state) applyConfig(key string, value []byte) error {
	kind, name := key, ""
	for _, prefix := range []string{"restart-connector-", "connector-", "task-", "commit-", "target-state-"} {
		if rest, ok := strings.CutPrefix(key, prefix); ok {
			kind, name = prefix, rest
			break
		}
	}
	var v struct {
		storedConnector
		Tasks   int    `json:"tasks"`
		State   string `json:"state"`
		StateV2 string `json:"state.v2"`
		Level   string `json:"level"`
	}
	if value != nil {
		if err := json.Unmarshal(value, &v); err != nil {
			return err
		}
	}
	switch kind {
	case "connector-":
		if value == nil {
			delete(s.connectors, name)
			delete(s.topics, name)
			return nil
		}
		c := s.connector(name)
		if c.config == nil { // the tasks are left over from a deleted connector with the same name
			c.tasks, c.written = nil, map[int]map[string]string{}
		}
		if v.Migrated == nil {
			v.storedConnector = s.config.withFormerDefaults(v.Properties)
		}
		c.config, c.migrated = v.Properties, v.Migrated
		c.planned, c.warned = false, nil
	case "target-state-":
		if value != nil {
			s.connector(name).target = v.State
			if v.StateV2 != "" {
				s.connector(name).target = v.StateV2
			}
			if s.connector(name).target != started {
				s.connector(name).halts++
			}
		}
	case "task-":
		dash := strings.LastIndexByte(name, '-')
		task, err := strconv.Atoi(name[dash+1:])
		if dash < 0 || err != nil {
			return fmt.Errorf("invalid key %q", key)
		}
		s.connector(name[:dash]).written[task] = v.Properties
	case "commit-":
		s.commits++
		s.connector(name).commit(v.Tasks, s.commits)
	case "restart-connector-":
		r := restart{Connector: name}
		if value == nil || !s.live {
			return nil
		}
		if err := json.Unmarshal(value, &r); err != nil {
			return err
		}
		s.restarts = append(s.restarts, r)
	case loggerKey:
		if value != nil && s.live && !s.level.set(v.Level) {
			return fmt.Errorf("invalid log level %q", v.Level)
		}
	}
	return nil
}

// connector returns the named connector. It creates the connector if necessary, because the record with a new
// connector's target state comes before the record with its configuration.
func (s *state) connector(name string) *connector {
	c := s.connectors[name]
	if c == nil {
		c = &connector{target: started, written: map[int]map[string]string{}}
		s.connectors[name] = c
	}
	return c
}

// commit puts the first n task configurations into effect, if c.written contains all of them. If the task
// configurations or the connector's config have changed, commit sets c.generation to the given generation.
func (c *connector) commit(n, generation int) {
	tasks := make([]map[string]string, n)
	for i := range tasks {
		if c.written[i] == nil { // compaction removed this configuration after an interrupted commit
			c.tasks, c.planned = nil, false
			return
		}
		tasks[i] = c.written[i]
	}
	if !reflect.DeepEqual(tasks, c.tasks) || !maps.Equal(c.config, c.applied) {
		c.generation = generation
	}
	c.tasks, c.applied, c.planned = tasks, c.config, true
}

func (s *state) applyStatus(key string, value []byte) error {
	name, ok := strings.CutPrefix(key, "status-")
	if !ok {
		return fmt.Errorf("invalid key %q", key)
	}
	if topic, isTopic := strings.CutPrefix(name, "topic-"); isTopic {
		topic, connector, _ := strings.Cut(topic, ":connector-")
		list := slices.DeleteFunc(s.topics[connector], func(t string) bool { return t == topic })
		if value != nil {
			list = append(list, topic)
		}
		s.topics[connector] = list
		return nil
	}
	if value == nil {
		delete(s.statuses, name)
		return nil
	}
	var v status
	if err := json.Unmarshal(value, &v); err != nil {
		return err
	}
	s.statuses[name] = v
	return nil
}

func (s *state) applyPosition(key, value []byte) error {
	var connector string
	var source map[string]any
	if err := parseNumbers(key, &[2]any{&connector, &source}); err != nil {
		return fmt.Errorf("invalid key %q: %w", key, err)
	}
	var position map[string]any
	if value != nil {
		if err := parseNumbers(value, &position); err != nil {
			return err
		}
	}
	if s.positions[connector] == nil {
		s.positions[connector] = map[string]sourcePosition{}
	}
	s.positions[connector][canonical(source)] = sourcePosition{key, value, source, position}
	return nil
}

// parseNumbers is like json.Unmarshal, but returns integers as int64.
func parseNumbers(text []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err := d.Decode(into); err != nil {
		return err
	}
	switch v := into.(type) {
	case *map[string]any:
		*v, _ = convert.Integers(*v).(map[string]any)
	case *[2]any:
		if m, ok := v[1].(*map[string]any); ok {
			*m, _ = convert.Integers(*m).(map[string]any)
		}
	}
	return nil
}

// canonical returns a string that is identical for equal objects, because json.Marshal sorts the keys of a map.
func canonical(object map[string]any) string {
	b, _ := json.Marshal(object)
	return string(b)
}

// positionKey returns the key of the record that stores the position for a source partition.
func (s *state) positionKey(connector string, source map[string]any) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p, ok := s.positions[connector][canonical(source)]; ok {
		return p.key, nil
	}
	return marshal([]any{connector, source})
}

// marshal encodes JSON the way Kafka Connect does, without escaping &, < and >.
func marshal(value any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(value)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), err
}
