package mysql

// A binary log need not have all changes of its server. A replica leaves out what it replicates unless it is told otherwise,
// which is the default in MariaDB, and binlog_do_db and binlog_ignore_db leave out whole databases. The stream cannot tell that
// from silence. So a new connector fails on such a server. A server can also become a replica later, or get another database.
// A running connector then goes on with what it does get, and reports the tables for as long as the cause lasts.

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

const (
	incompleteOption = "binlog.incomplete.handling.mode"
	// remindInterval is how often a lasting gap is reported again, since a verification may have resolved the last report.
	remindInterval = time.Minute
)

// coverage finds the followed tables whose changes the server does not log.
type coverage struct {
	source     *source
	due        time.Time
	replicated *string // MariaDB's gtid_slave_pos at the last look
	hasWarned  bool
}

// gap is a followed table whose changes are not logged, and why.
type gap struct {
	table  tableName
	reason string
}

func (c *coverage) isIgnored() bool {
	return debezium.Mode(c.source.config, incompleteOption) == "ignore"
}

// check returns an error if the server does not log all changes that the connector follows.
func (c *coverage) check(ctx context.Context) error {
	if c.isIgnored() {
		return nil
	}
	reason, gaps, err := c.find(ctx)
	if reason == "" && len(gaps) > 0 {
		reason = gaps[0].reason
	}
	if err != nil || reason == "" {
		return err
	}
	return fmt.Errorf("the connector would miss changes: %s; to continue regardless, set %s=ignore", reason, incompleteOption)
}

// watch reports the tables with gaps, if it is time to look for them.
func (c *coverage) watch(ctx context.Context) error {
	if time.Now().Before(c.due) || c.isIgnored() {
		return nil
	}
	c.due = time.Now().Add(storeInterval)
	_, gaps, err := c.find(ctx)
	if len(gaps) > 0 {
		c.due = time.Now().Add(remindInterval)
	}
	event := "not logged at " + strconv.FormatInt(time.Now().UnixMilli(), 10) // the log may not move at all
	for _, g := range gaps {
		c.source.history.report(host.Mismatch{Table: g.table.String(), Reason: g.reason, Event: event, NeedsUser: true})
	}
	return err
}

// find returns the tables with gaps, and the reason if it applies to the whole server.
func (c *coverage) find(ctx context.Context) (whole string, gaps []gap, err error) {
	if whole, err = c.unloggedReplication(ctx); err != nil {
		return "", nil, err
	}
	only, ignored, err := c.filters(ctx)
	if err != nil || whole == "" && only == nil && ignored == nil {
		return "", nil, err
	}
	tables, err := c.source.catalog.tables(ctx, c.source.follows)
	for _, t := range tables {
		isNamed := func(database string) bool {
			return database == t.database || c.source.catalog.lowerCase && strings.EqualFold(database, t.database)
		}
		const leavesOut = "the server's %s leaves the database %s out of the binary log; change that and restart it, or exclude the database"
		switch {
		case whole != "":
			gaps = append(gaps, gap{t, whole})
		case only != nil && !slices.ContainsFunc(only, isNamed):
			gaps = append(gaps, gap{t, fmt.Sprintf(leavesOut, "binlog_do_db", t.database)})
		case only == nil && slices.ContainsFunc(ignored, isNamed):
			gaps = append(gaps, gap{t, fmt.Sprintf(leavesOut, "binlog_ignore_db", t.database)})
		}
	}
	return whole, gaps, err
}

// filters returns the databases in binlog_do_db and in binlog_ignore_db.
func (c *coverage) filters(ctx context.Context) (only, ignored []string, _ error) {
	db := c.source.catalog.db
	rows, err := query(ctx, db, "SHOW MASTER STATUS")
	if hasNumber(err, syntaxError) { // since MySQL 8.4
		rows, err = query(ctx, db, "SHOW BINARY LOG STATUS")
	}
	if hasNumber(err, missingPrivilege) {
		c.warn("binlog_do_db and binlog_ignore_db are not checked; grant the user REPLICATION CLIENT")
		return nil, nil, nil
	}
	if err != nil || len(rows) == 0 {
		return nil, nil, err
	}
	if rows[0][2] != "" {
		only = strings.Split(rows[0][2], ",")
		c.warn("with binlog_do_db, the log lacks TRUNCATE and ALTER TABLE from sessions that have not selected a logged database")
	}
	if rows[0][3] != "" {
		ignored = strings.Split(rows[0][3], ",")
	}
	return only, ignored, nil
}

func (c *coverage) warn(message string) {
	if !c.hasWarned {
		c.source.logger.Warn(message)
	}
	c.hasWarned = true
}

// unloggedReplication returns a reason if the server applies changes from another one without logging them.
func (c *coverage) unloggedReplication(ctx context.Context) (string, error) {
	db, setting := c.source.catalog.db, "log_replica_updates"
	value, err := query(ctx, db, "SELECT @@GLOBAL."+setting)
	if hasNumber(err, unknownVariable) { // in MariaDB, and before MySQL 8.0.26
		setting = "log_slave_updates"
		value, err = query(ctx, db, "SELECT @@GLOBAL."+setting)
	}
	if err != nil || value[0][0] == "1" {
		return "", err
	}
	replicates := c.mysqlReplicates
	if c.source.catalog.mariadb {
		replicates = c.mariadbReplicates
	}
	if isReplica, err := replicates(ctx); !isReplica {
		return "", err
	}
	return fmt.Sprintf("the server is a replica, and leaves replicated changes out of its binary log; "+
		"add %s=ON to its configuration file or parameter group and restart it, or follow its primary", setting), nil
}

// mariadbReplicates reports whether the server replicates, or has done so since the last look. A promoted replica often keeps
// its settings, so they do not tell. Unlike SHOW SLAVE STATUS, this needs no privilege.
func (c *coverage) mariadbReplicates(ctx context.Context) (bool, error) {
	db := c.source.catalog.db
	position, err := query(ctx, db, "SELECT @@GLOBAL.gtid_slave_pos")
	if err != nil {
		return false, err
	}
	hasMoved := c.replicated != nil && *c.replicated != position[0][0]
	c.replicated = &position[0][0]
	counts, err := query(ctx, db, "SHOW GLOBAL STATUS WHERE Variable_name = 'Slaves_running' AND Value > 0 "+
		"OR Variable_name = 'wsrep_cluster_size' AND Value > 1") // the nodes of a Galera cluster need the setting too
	return hasMoved || len(counts) > 0, err
}

// mysqlReplicates reports whether one of the server's replication threads runs.
func (c *coverage) mysqlReplicates(ctx context.Context) (bool, error) {
	const applierRuns = 11 // the column Replica_SQL_Running
	channels, err := query(ctx, c.source.catalog.db, "SHOW REPLICA STATUS")
	if hasNumber(err, syntaxError) { // before MySQL 8.0.22
		channels, err = query(ctx, c.source.catalog.db, "SHOW SLAVE STATUS")
	}
	return slices.ContainsFunc(channels, func(channel []string) bool { return channel[applierRuns] == "Yes" }), err
}
