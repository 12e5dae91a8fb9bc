package worker

// Tables in a directory begin on a single worker. Others can join later, and may not see that directory. So the tasks go to their
// first worker whenever it is there, and no worker creates a table while there are several.

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/worker/tablesink"
)

// homeOption is the option of a task that has the URL of the worker with its directory.
const homeOption = "gregor.worker"

func (o *Options) usesDirectory(config map[string]string) bool {
	return o.isTableSink(config) && config[tablesink.CatalogOption] == ""
}

func (o *Options) upserts(config connect.Config) bool {
	return config.Bool(tablesink.UpsertOption) && o.isTableSink(config)
}

// allWorkers names the workers. In a cluster of nodes, it includes those that are down.
func (w *Worker) allWorkers(ctx context.Context) ([]string, error) {
	return w.workersBelow(ctx, math.MaxInt)
}

// refuseTables adds the errors of a new host.TableSink that some worker could not run.
func (w *Worker) refuseTables(ctx context.Context, raw map[string]string, found problems) error {
	o, stored := &w.options, w.state.storedConfig(raw["name"])
	if o.usesDirectory(raw) && !o.usesDirectory(stored) {
		all, err := w.allWorkers(ctx)
		if err != nil {
			return fmt.Errorf("count the workers: %w", err)
		}
		if len(all) > 1 {
			refusal := fmt.Sprintf("Tables in a directory need a single worker, but there are %d: %s.", len(all), tablesink.UseCatalog)
			found[tablesink.CatalogOption] = []string{refusal}
		}
	}
	return nil
}

// setHomes adds homeOption to the planned tasks of a connector with a directory.
func (w *Worker) setHomes(ctx context.Context, raw map[string]string, tasks []map[string]string) {
	if !w.options.usesDirectory(raw) {
		return
	}
	home := w.homeOf(taskID{Connector: raw["name"]})
	if all, _ := w.allWorkers(ctx); home == "" || len(all) == 1 { // a single worker may have got another address
		home = w.options.URL
	}
	for _, task := range tasks {
		task[homeOption] = home
	}
}

// isNewHome reports whether this worker has found a connector's directory, although its tasks name another address. The caller
// holds w.state.mu and w.mu.
func (w *Worker) isNewHome(name string, c *connector) bool {
	exists := func(t host.TableStatus) bool { return t.Location != "" }
	for i, task := range c.tasks {
		isElsewhere := task[homeOption] != "" && task[homeOption] != w.options.URL
		if r := w.running[taskID{name, i}]; isElsewhere && r != nil && slices.ContainsFunc(r.tables, exists) {
			return true
		}
	}
	return false
}

// homeOf implements the decisions interface.
func (w *Worker) homeOf(t taskID) string {
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	if c := w.state.connectors[t.Connector]; c != nil && t.Task < len(c.tasks) {
		return c.tasks[t.Task][homeOption]
	}
	return ""
}
