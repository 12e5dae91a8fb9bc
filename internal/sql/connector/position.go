package connector

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// findPosition checks where a query goes on. The application gives its group any missing offsets; see continuous.PositionOf.
func (q *query) findPosition(ctx context.Context, cluster *tables.Cluster, config connect.Config) (isFirstStart bool, err error) {
	name := config["name"]
	position, err := continuous.PositionOf(ctx, cluster, config)
	_, gap := q.tally.gaps.read() // an input that was created again has taken its offsets with it
	switch {
	case err != nil:
		return false, err
	case position.IsLost && gap == "":
		return false, stop{q.needsRebuild(name,
			"the query's position is lost, because its offsets have expired or were deleted, and it has no copy of them")}
	case len(position.Offsets) > 0:
		return false, q.checkTombstones(ctx, cluster, config, position.Offsets)
	}
	topic := config[wire.QueryApplicationOption] + manifest.PositionsSuffix
	_, err = cluster.Admin().CreateTopic(ctx, admin.NewTopic{Name: topic, Partitions: 1, Replication: -1, Configs: manifest.PositionsConfig()})
	if errors.Is(err, kerr.TopicAlreadyExists) {
		return true, nil
	}
	return true, err
}
