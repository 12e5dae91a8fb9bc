package worker

import (
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// read calls f with the connector that the request's path names. It holds a.state.mu during the call.
func (a *api) read(r *http.Request, f func(name string, c *connector) (answer, error)) (answer, error) {
	name := r.PathValue("name")
	a.state.mu.Lock()
	defer a.state.mu.Unlock()
	c := a.state.connectors[name]
	if c == nil || c.config == nil {
		return answer{}, httpapi.Errorf(http.StatusNotFound, "Connector %s not found", name)
	}
	return f(name, c)
}

func (a *api) getConnectors(r *http.Request) (answer, error) {
	check, err := a.checkStatuses(r)
	if err != nil {
		return answer{}, err
	}
	a.state.mu.Lock()
	defer a.state.mu.Unlock()
	names := []string{}
	for name, c := range a.state.connectors {
		if c.config != nil {
			names = append(names, name)
		}
	}
	if len(names) == 0 && check.hasFailed() {
		return answer{}, connectorsUnknown(check.failure)
	}
	slices.Sort(names)
	expand := r.URL.Query()["expand"]
	if len(expand) == 0 {
		return ok(names)
	}
	return ok(object(func(yield func(string, any) bool) {
		for _, name := range names {
			if one := a.state.expanded(r, name, expand, check); one != nil && !yield(name, one) {
				return
			}
		}
	}))
}

// expanded returns the status of a connector, its configuration, or both. It returns nil if the connector has been
// deleted.
func (s *state) expanded(r *http.Request, name string, parts []string, check *statusCheck) map[string]any {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.connectors[name]
	if c == nil || c.config == nil {
		return nil
	}
	one := map[string]any{}
	if slices.Contains(parts, "status") {
		one["status"] = s.statusOf(r, name, c, check)
	}
	if slices.Contains(parts, "info") {
		one["info"] = s.infoOf(name, c)
	}
	if slices.Contains(parts, "topics") { // Kafka Connect ignores this part
		one["topics"] = slices.Clone(s.topics[name])
	}
	return one
}

// connectorInfo describes a connector.
type connectorInfo struct {
	Name   string            `json:"name"`
	Config map[string]string `json:"config"`
	Tasks  []taskID          `json:"tasks"`
	Type   string            `json:"type"`
	// Migrated names the options that an upgrade has added. Only Gregor has this field.
	Migrated []string `json:"migrated,omitempty"`
}

func (s *state) infoOf(name string, c *connector) connectorInfo {
	info := connectorInfo{name, c.config, []taskID{}, s.config.kind(c.config).name(), c.migrated}
	for i := range c.tasks {
		info.Tasks = append(info.Tasks, taskID{name, i})
	}
	return info
}

func (a *api) getConnector(r *http.Request) (answer, error) {
	return a.read(r, func(name string, c *connector) (answer, error) { return ok(a.state.infoOf(name, c)) })
}

func (a *api) getConfig(r *http.Request) (answer, error) {
	return a.read(r, func(_ string, c *connector) (answer, error) { return ok(c.config) })
}

func (a *api) getTasks(r *http.Request) (answer, error) {
	return a.read(r, func(name string, c *connector) (answer, error) {
		tasks := []map[string]any{}
		for i, config := range c.tasks {
			tasks = append(tasks, map[string]any{"id": taskID{name, i}, "config": config})
		}
		return ok(tasks)
	})
}

// reportedStatus is a status in the REST API.
type reportedStatus struct {
	ID       *int          `json:"id,omitempty"`
	State    string        `json:"state"`
	WorkerID string        `json:"worker_id"`
	Version  string        `json:"version,omitempty"`
	Failure  *host.Failure `json:"failure,omitempty"` // the first error of the trace
	Trace    string        `json:"trace,omitempty"`
	Progress string        `json:"progress,omitempty"`
	Trouble
	TableList
	Query *host.QueryStatus `json:"query,omitempty"`
}

func (s status) reported(id *int) reportedStatus {
	r := reportedStatus{ID: id, State: s.State, WorkerID: s.WorkerID, Version: s.Version, Progress: s.Progress, Trouble: s.Trouble}
	r.TableList, r.Warnings = s.TableList, slices.Concat(s.Warnings, s.TableList.warnings())
	r.Critical = slices.Concat(s.Critical, s.TableList.critical())
	if r.Query = s.Query; r.Query != nil {
		r.Warnings, r.Progress = slices.Concat(r.Warnings, r.Query.Warnings), strings.Join(r.Query.Notes, "; ")
	}
	if s.Trace != nil {
		r.Trace, r.Failure = *s.Trace, s.failure()
	}
	return r
}

// completeStatus adds to a task's status what depends on other connectors. The caller holds s.mu.
func (s *state) completeStatus(connector string, task reportedStatus) reportedStatus {
	return s.warnOfMissingTopics(connector, s.nameSources(connector, task))
}

func (s *state) statusOf(r *http.Request, name string, c *connector, check *statusCheck) map[string]any {
	tasks, waiting := []reportedStatus{}, []int(nil)
	for i := range c.tasks {
		if last, ok := s.statuses[taskID{name, i}.statusKey()]; ok {
			task := s.completeStatus(name, check.ofTask(taskID{name, i}, last).reported(&i))
			tasks = append(tasks, s.visibleTo(r, c, task))
		} else {
			waiting = append(waiting, i)
		}
	}
	last, ok := s.statuses["connector-"+name]
	if !ok {
		last.State = unassigned
	}
	own := s.visibleTo(r, c, check.ofConnector(last).reported(nil))
	all := map[string]any{"name": name, "connector": own, "tasks": tasks, "type": s.config.kind(c.config).name()}
	// Only Gregor has the fields below, so they are left out unless there is something to say.
	if s.config.isQuery(c.config) {
		all["is_query"] = true
		addRebuild(all, c.config, tasks)
	}
	if len(tasks) > 0 && len(waiting) > 0 {
		all["waiting_tasks"] = waiting
	}
	if list := s.warningsOf(c); len(list) > 0 {
		all["warnings"] = list
	}
	mismatches, repairs := s.mismatchesInStatus(r, name)
	if len(mismatches) > 0 {
		all["mismatches"] = mismatches
	}
	if len(repairs) > 0 {
		all["repairs"] = repairs
	}
	if check.hasFailed() {
		all["not_checked"] = check.notChecked()
	} else if check != nil {
		all["checked"] = true
	}
	return all
}

func (a *api) getStatus(r *http.Request) (answer, error) {
	check, err := a.checkStatuses(r)
	if err != nil {
		return answer{}, err
	}
	result, err := a.read(r, func(name string, c *connector) (answer, error) { return ok(a.state.statusOf(r, name, c, check)) })
	if err != nil && check.hasFailed() {
		return result, connectorsUnknown(check.failure)
	} else if err != nil {
		return result, httpapi.Errorf(http.StatusNotFound, "No status found for connector %s", r.PathValue("name"))
	}
	return result, nil
}

func (a *api) getTaskStatus(r *http.Request) (answer, error) {
	task, err := strconv.Atoi(r.PathValue("task"))
	a.state.mu.Lock()
	defer a.state.mu.Unlock()
	s, found := a.state.statuses[taskID{r.PathValue("name"), task}.statusKey()]
	if err != nil || !found {
		return answer{}, httpapi.Errorf(http.StatusNotFound, "No status found for task %s-%s", r.PathValue("name"), r.PathValue("task"))
	}
	name := r.PathValue("name")
	return ok(a.state.visibleTo(r, a.state.connectors[name], a.state.completeStatus(name, s.reported(&task))))
}

// change calls decide with the named connector, and writes the records that decide returns to the config topic. decide
// receives nil if the connector does not exist, and must not keep the pointer after it returns.
func (a *api) change(r *http.Request, name string, decide func(c *connector) ([]*kgo.Record, error)) error {
	return a.configs.write(r.Context(), func() ([]*kgo.Record, error) {
		a.state.mu.Lock()
		defer a.state.mu.Unlock()
		c := a.state.connectors[name]
		if c != nil && c.config == nil {
			c = nil
		}
		return decide(c)
	})
}

// changeAndAbort is like change. If the change removes the connector's tasks, it then aborts their transactions, which a
// task on a crashed worker would leave open.
func (a *api) changeAndAbort(r *http.Request, name string, removesTasks bool, decide func(c *connector) ([]*kgo.Record, error)) error {
	var before connectorInfo
	err := a.change(r, name, func(c *connector) ([]*kgo.Record, error) {
		if c != nil {
			before = a.state.infoOf(name, c)
		}
		return decide(c)
	})
	if err == nil && removesTasks {
		a.options.kind(before.Config).release(r.Context(), a.offsets, before.Tasks)
	}
	return err
}

// records returns a record for each key-value pair. It returns an error if a value cannot be encoded as JSON.
func records(pairs ...any) (list []*kgo.Record, err error) {
	for i := 0; i < len(pairs); i += 2 {
		r, err := configRecord(pairs[i].(string), pairs[i+1])
		if err != nil {
			return nil, err
		}
		list = append(list, r)
	}
	return list, nil
}

func (a *api) postConnector(r *http.Request) (answer, error) {
	var request struct {
		Name         string            `json:"name"`
		Config       map[string]scalar `json:"config"`
		InitialState string            `json:"initial_state"`
	}
	if err := decodeBody(r, &request); err != nil {
		return answer{}, err
	}
	target := strings.ToUpper(request.InitialState)
	switch target {
	case "", running:
		target = started
	case paused, stopped:
	default:
		return answer{}, httpapi.Errorf(http.StatusBadRequest, "invalid initial_state %q: use RUNNING, PAUSED or STOPPED", request.InitialState)
	}
	name := strings.TrimSpace(request.Name)
	if name == "" {
		name = string(request.Config["name"])
	}
	return a.putConnector(r, name, texts(request.Config), func(c *connector) ([]*kgo.Record, error) {
		if c != nil {
			return nil, httpapi.Errorf(http.StatusConflict, "Connector %s already exists", name)
		}
		return records("target-state-"+name, targetState(target))
	})
}

func targetState(target string) map[string]string {
	old := target
	if target == stopped { // Kafka Connect before version 3.5 does not support this state
		old = paused
	}
	return map[string]string{"state": old, "state.v2": target}
}

// putConnector writes the configuration of a connector. It first calls the "before" callback. Any records that the
// callback returns are written ahead of the configuration.
func (a *api) putConnector(r *http.Request, name string, config map[string]string, before func(*connector) ([]*kgo.Record, error)) (answer, error) {
	if config == nil {
		return answer{}, httpapi.Errorf(http.StatusBadRequest, "the request has no configuration")
	}
	if given, ok := config["name"]; ok && given != name {
		return answer{}, httpapi.Errorf(http.StatusBadRequest, "Connector name configuration (%s) doesn't match connector name in the URL (%s)", given, name)
	}
	config = maps.Clone(config)
	config["name"] = name
	if found, err := a.worker.checkFully(r.Context(), config); err != nil {
		return answer{}, err
	} else if len(found) > 0 {
		return answer{}, found
	}
	var replaced map[string]string
	if a.options.isQuery(config) { // a request that will be refused must not create an output
		if err := a.change(r, name, func(c *connector) ([]*kgo.Record, error) { _, err := before(c); return nil, err }); err != nil {
			return answer{}, err
		}
	}
	completedFor := a.state.storedConfig(name)
	config, err := a.worker.completeQuery(r.Context(), config, nil)
	if err != nil {
		return answer{}, err
	}
	stored, err := a.worker.forAllWorkers(r.Context(), config)
	if err != nil {
		return answer{}, err
	}
	config = stored.Properties
	created := false
	err = a.change(r, name, func(c *connector) ([]*kgo.Record, error) {
		first, err := before(c)
		if err != nil {
			return nil, err
		}
		if c != nil {
			replaced = c.config
		}
		if a.options.isQuery(config) && !maps.Equal(replaced, completedFor) {
			return nil, httpapi.Errorf(http.StatusConflict, "another request has changed the query %s meanwhile", name)
		}
		if found := a.options.takenSlot(a.state, config, nil); found != nil {
			return nil, found
		}
		created = c == nil
		if created && first == nil {
			if first, err = records("target-state-"+name, targetState(started)); err != nil {
				return nil, err
			}
		}
		own, err := records("connector-"+name, stored.replacing(c))
		return append(first, own...), err
	})
	if err != nil {
		return answer{}, err
	}
	keepsApplication := config[wire.QueryApplicationOption] == host.ServingGeneration(replaced)[wire.QueryApplicationOption]
	if a.options.isQuery(replaced) && !host.IsRebuilding(config) && !keepsApplication {
		a.worker.eraseDropped(replaced)
	}
	a.state.mu.Lock()
	defer a.state.mu.Unlock()
	result := answer{status: http.StatusOK, body: connectorInfo{name, config, []taskID{}, a.options.kind(config).name(), stored.Migrated}}
	if c := a.state.connectors[name]; c != nil && !created {
		result.body = a.state.infoOf(name, c)
	}
	if created {
		result.status = http.StatusCreated
	}
	return result, nil
}

func (a *api) putConfig(r *http.Request) (answer, error) {
	var config map[string]scalar
	if err := decodeBody(r, &config); err != nil {
		return answer{}, err
	}
	return a.putConnector(r, r.PathValue("name"), texts(config), func(*connector) ([]*kgo.Record, error) { return nil, nil })
}

func (a *api) patchConfig(r *http.Request) (answer, error) {
	var patch map[string]*scalar
	if err := decodeBody(r, &patch); err != nil {
		return answer{}, err
	}
	var config map[string]string
	if _, err := a.read(r, func(_ string, c *connector) (answer, error) {
		config = maps.Clone(c.config)
		return answer{}, nil
	}); err != nil {
		return answer{}, err
	}
	for key, value := range patch {
		if value == nil {
			delete(config, key)
		} else {
			config[key] = string(*value)
		}
	}
	return a.putConnector(r, r.PathValue("name"), config, func(*connector) ([]*kgo.Record, error) { return nil, nil })
}

func (a *api) deleteConnector(r *http.Request) (answer, error) {
	name := r.PathValue("name")
	var deleted map[string]string
	err := a.changeAndAbort(r, name, true, func(c *connector) ([]*kgo.Record, error) {
		if c == nil {
			return nil, httpapi.Errorf(http.StatusNotFound, "Connector %s not found", name)
		}
		deleted = c.config
		return records("connector-"+name, nil, "target-state-"+name, nil)
	})
	if err == nil && a.options.isQuery(deleted) {
		a.worker.eraseDropped(deleted)
	}
	return answer{status: http.StatusNoContent}, err
}

// setTarget returns the handler that pauses, resumes or stops a connector.
func (a *api) setTarget(target string, status int) func(*http.Request) (answer, error) {
	return func(r *http.Request) (answer, error) {
		name := r.PathValue("name")
		return answer{status: status}, a.changeAndAbort(r, name, target == stopped, func(c *connector) ([]*kgo.Record, error) {
			switch {
			case c == nil:
				return nil, httpapi.Errorf(http.StatusNotFound, "Unknown connector %s", name)
			case c.target == target:
				return nil, nil
			case target == stopped:
				return records("target-state-"+name, targetState(target), "commit-"+name, map[string]int{"tasks": 0})
			case c.target == stopped: // writing the configuration again makes the leader plan tasks
				return records("target-state-"+name, targetState(target), "connector-"+name, storedConnector{c.config, c.migrated})
			}
			return records("target-state-"+name, targetState(target))
		})
	}
}

func (a *api) postRestart(r *http.Request) (answer, error) {
	name, query := r.PathValue("name"), r.URL.Query()
	command := restart{IncludeTasks: query.Get("includeTasks") == "true", OnlyFailed: query.Get("onlyFailed") == "true"}
	if err := a.change(r, name, func(c *connector) ([]*kgo.Record, error) {
		if c == nil {
			return nil, httpapi.Errorf(http.StatusNotFound, "Unknown connector: %s", name)
		}
		return records("restart-connector-"+name, command)
	}); err != nil {
		return answer{}, err
	}
	if !command.IncludeTasks && !command.OnlyFailed {
		return answer{status: http.StatusNoContent}, nil
	}
	result, err := a.read(r, func(name string, c *connector) (answer, error) {
		s := a.state.statusOf(r, name, c, nil)
		mark := func(r *reportedStatus) {
			if !command.OnlyFailed || r.State == failed || r.StoppedTables > 0 {
				r.State, r.Trace, r.Failure = restarting, "", nil
			}
		}
		if command.IncludeTasks {
			for i := range s["tasks"].([]reportedStatus) {
				mark(&s["tasks"].([]reportedStatus)[i])
			}
		}
		own := s["connector"].(reportedStatus)
		mark(&own)
		s["connector"] = own
		return ok(s)
	})
	result.status = http.StatusAccepted
	return result, err
}

func (a *api) postTaskRestart(r *http.Request) (answer, error) {
	name := r.PathValue("name")
	task, err := strconv.Atoi(r.PathValue("task"))
	return answer{status: http.StatusNoContent}, a.change(r, name, func(c *connector) ([]*kgo.Record, error) {
		if c == nil || err != nil || task < 0 || task >= len(c.tasks) {
			return nil, httpapi.Errorf(http.StatusNotFound, "Unknown task: %s-%s", name, r.PathValue("task"))
		}
		return records("restart-connector-"+name, restart{Task: &task})
	})
}

func (a *api) getTopics(r *http.Request) (answer, error) {
	name := r.PathValue("name")
	a.state.mu.Lock()
	defer a.state.mu.Unlock()
	topics := append([]string{}, a.state.topics[name]...)
	slices.Sort(topics)
	return ok(map[string]any{name: map[string]any{"topics": topics}})
}

func (a *api) resetTopics(r *http.Request) (answer, error) {
	return a.read(r, func(name string, _ *connector) (answer, error) {
		for _, topic := range a.state.topics[name] {
			a.worker.produceStatus("status-topic-"+topic+":connector-"+name, nil)
		}
		return answer{status: http.StatusAccepted}, nil
	})
}
