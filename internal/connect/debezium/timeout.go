package debezium

import (
	"cmp"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// SocketTimeout returns the socketTimeout that Debezium would pass to its JDBC driver, or 0. unit is that driver's.
// An invalid value is no error, because stored connectors have run with it.
func SocketTimeout(config connect.Config, unit time.Duration, logger *slog.Logger) time.Duration {
	text := strings.TrimSpace(cmp.Or(config["driver.socketTimeout"], config["database.socketTimeout"], "0"))
	n, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		logger.Warn("socketTimeout has no effect; use a whole number", "value", text, "unit", unit)
		return 0
	}
	return time.Duration(n) * unit
}
