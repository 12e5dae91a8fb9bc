package worker

import (
	"context"
	"net/http"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/worker/tablesink"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// tableKind is a sink that is a host.TableSink. Its tables have its positions, and its group only has a copy; see package tablesink.
type tableKind struct{ sinkKind }

func (k tableKind) run(ctx context.Context, t *task, config connect.Config, plugin *connect.Plugin) error {
	if config.Bool(tablesink.UpsertOption) && t.stored["key.converter"] == "" {
		if err := t.pipeline.UseUpsertKeys(config, t.options.Registry); err != nil {
			return err
		}
	}
	return k.sinkKind.run(ctx, t, config, plugin)
}

// keepsStateDir is true for upserts, which have an index of their keys there.
func (tableKind) keepsStateDir(config map[string]string) bool { return mayUpsert(config) }

// mayUpsert reports whether a table sink can have tables of upserts. Without the option, their records decide.
func mayUpsert(config map[string]string) bool {
	return !strings.EqualFold(strings.TrimSpace(config[tablesink.UpsertOption]), "false") // it can be a placeholder
}

func (tableKind) prepareChange(_ context.Context, _ *offsetStore, c progress) error {
	return httpapi.Errorf(http.StatusBadRequest, "the offsets of %s cannot be changed, because %s", c.name, tablesink.TableWins)
}

// mayHaveUpserts is mayUpsert for any connector.
func (o *Options) mayHaveUpserts(config map[string]string) bool {
	return o.isTableSink(config) && mayUpsert(config)
}

// isTableSink reports whether a connector is a host.TableSink.
func (o *Options) isTableSink(config map[string]string) bool { return o.kind(config) == tableKind{} }
