// Package builtin lists the connectors of the gregor binary. It brings in the libraries of all of them, so only that
// binary and the tests that need every connector import it.
package builtin

import (
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/connect/connector/datagen"
	"github.com/gregorhq/gregor/internal/connect/connector/file"
	"github.com/gregorhq/gregor/internal/connect/connector/httpsink"
	"github.com/gregorhq/gregor/internal/connect/connector/icebergsink"
	"github.com/gregorhq/gregor/internal/connect/connector/jdbc"
	"github.com/gregorhq/gregor/internal/connect/connector/mirror"
	"github.com/gregorhq/gregor/internal/connect/connector/mongodb"
	"github.com/gregorhq/gregor/internal/connect/connector/mqtt"
	"github.com/gregorhq/gregor/internal/connect/connector/mysql"
	"github.com/gregorhq/gregor/internal/connect/connector/postgres"
	"github.com/gregorhq/gregor/internal/connect/connector/redis"
	"github.com/gregorhq/gregor/internal/connect/connector/s3"
	"github.com/gregorhq/gregor/internal/connect/connector/search"
	"github.com/gregorhq/gregor/internal/sql/connector"
)

// fileMemory is the percentage of the machine's memory that S3 and Iceberg sinks may use to buffer files before uploading them.
const fileMemory = 10

// Plugins returns the connectors. version is the Kafka Connect version, machine is the machine's memory, and limit is the
// memory limit of the process. Buffers get at most a fifth of the limit.
func Plugins(version string, machine, limit int64) []*connect.Plugin {
	buffers := memory.NewPool(min(machine/100*fileMemory, limit/5))
	return slices.Concat(
		file.Plugins(version), jdbc.Plugins(version), mysql.Plugins(), mirror.Plugins(version), search.Plugins(version), httpsink.Plugins(version), mqtt.Plugins(version), mongodb.Plugins(version),
		[]*connect.Plugin{postgres.Plugin(), redis.Plugin(version), datagen.Plugin(version)}, s3.Plugins(version, buffers),
		[]*connect.Plugin{icebergsink.Plugin(version, buffers), connector.Plugin(version, limit)},
	)
}
