package jdbc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// offsetTable has a row for each partition that a sink inserts from. Only its id identifies a row; the names are for people.
type offsetTable struct {
	db        *database
	name      table
	connector string
}

// newOffsetTable chooses the schema that table.name.format names, or else the connection's.
func newOffsetTable(db *database, config connect.Config) offsetTable {
	format := parseTable(config["table.name.format"])
	schema := format[:len(format)-1]
	if strings.Contains(schema.String(), "${topic}") {
		schema = nil
	}
	return offsetTable{db, slices.Concat(schema, table{host.OffsetsTable}), config["name"]}
}

func (t offsetTable) definition() string {
	text := "CREATE TABLE IF NOT EXISTS " + t.name.quoted(t.db) + " (id VARCHAR(64) PRIMARY KEY, connector TEXT NOT NULL, " +
		"topic TEXT NOT NULL, topic_id TEXT NOT NULL, topic_partition INT NOT NULL, next_offset BIGINT NOT NULL, " +
		"newest_timestamp BIGINT NOT NULL, rejected_offsets TEXT NOT NULL, version BIGINT NOT NULL)"
	if t.db.name() == mysqlName {
		text = strings.Replace(text, "rejected_offsets TEXT", "rejected_offsets MEDIUMTEXT", 1) + " ENGINE InnoDB CHARACTER SET utf8mb4"
	}
	return text
}

// prepare creates the table if it is missing. It returns an obstacle if the user cannot use the table, and an error if that is unknown.
func (t offsetTable) prepare(ctx context.Context) (obstacle, err error) {
	if obstacle = t.probe(ctx); obstacle != nil && t.db.classify(obstacle) != temporary {
		notCreated := t.db.exec(ctx, t.definition()) // another task may create it at the same time
		if obstacle = t.probe(ctx); obstacle != nil && notCreated != nil {
			obstacle = notCreated
		}
	}
	switch {
	case obstacle == nil:
		return nil, nil
	case t.db.classify(obstacle) == temporary || ctx.Err() != nil:
		return nil, fmt.Errorf("prepare the table %s: %w", t.name, obstacle)
	}
	t.db.warn("cannot store offsets with the rows, so a crash during a COMMIT will stop the task; create the table, and grant access to it",
		"statement", t.definition(), "error", obstacle.Error())
	return obstacle, nil
}

// probe tries the statements that the sink needs, on no rows.
func (t offsetTable) probe(ctx context.Context) error {
	name := t.name.quoted(t.db)
	return t.db.transactWith(ctx, sessionOptions{independent: true}, func(tx *session) error {
		return tx.run(ctx, []string{
			fmt.Sprintf("INSERT INTO %s (%s) SELECT %[2]s FROM %[1]s WHERE 1 = 0", name, offsetColumns),
			fmt.Sprintf("UPDATE %s SET version = version WHERE 1 = 0", name),
		})
	})
}

const offsetColumns = "id, connector, topic, topic_id, topic_partition, next_offset, newest_timestamp, rejected_offsets, version"

func idList(partitions []*progress) string {
	ids := make([]string, len(partitions))
	for i, p := range partitions {
		ids[i] = "'" + p.ID + "'"
	}
	return strings.Join(ids, ", ")
}

func offsetList(offsets []int64) string {
	text, _ := json.Marshal(append([]int64{}, offsets...)) // numbers cannot fail
	return string(text)
}

// read sets the positions and versions of partitions. Those without a row get one with their present position.
func (t offsetTable) read(ctx context.Context, partitions []*progress, topicID func(topic string) string) error {
	return t.db.transactWith(ctx, sessionOptions{independent: true}, func(tx *session) error {
		if err := t.addRows(ctx, tx, partitions, topicID); err != nil {
			return err
		}
		byID := map[string]*progress{}
		for _, p := range partitions {
			byID[p.ID] = p
		}
		rows, err := tx.QueryContext(ctx, fmt.Sprintf("SELECT id, next_offset, newest_timestamp, rejected_offsets, version FROM %s "+
			"WHERE id IN (%s)", t.name.quoted(t.db), idList(partitions)))
		if err != nil {
			return err
		}
		defer rows.Close()
		for rows.Next() {
			var stored progress
			var rejected []byte
			if err := rows.Scan(&stored.ID, &stored.Next, &stored.Newest, &rejected, &stored.version); err != nil {
				return err
			}
			if err := json.Unmarshal(rejected, &stored.Rejected); err != nil {
				return fmt.Errorf("invalid rejected_offsets in the row %s: %w", stored.ID, err)
			}
			if p := byID[stored.ID]; p != nil {
				p.position, p.version = stored.position, stored.version
			}
		}
		return rows.Err()
	})
}

// addRows inserts the rows that are missing. A row's first version is random, so that no task mistakes it for that of a deleted one.
func (t offsetTable) addRows(ctx context.Context, tx *session, partitions []*progress, topicID func(topic string) string) error {
	q := &query{dialect: t.db}
	var rows []string
	for _, p := range partitions {
		names := q.parameter(t.connector) + ", " + q.parameter(p.Topic) + ", " + q.parameter(topicID(p.Topic))
		rows = append(rows, fmt.Sprintf("('%s', %s, %d, %d, %d, '%s', %d)",
			p.ID, names, p.Number, p.Next, p.Newest, offsetList(p.Rejected), rand.Int64N(1<<53)))
	}
	ending := " ON CONFLICT (id) DO NOTHING"
	if t.db.name() == mysqlName {
		ending = " ON DUPLICATE KEY UPDATE version = version"
	}
	statement := fmt.Sprintf("INSERT INTO %s (%s) VALUES %s", t.name.quoted(t.db), offsetColumns, strings.Join(rows, ", "))
	_, err := tx.ExecContext(ctx, statement+ending, q.args...)
	return err
}

// dropOthers deletes the rows that partitions had before they got new ids. Rows that remain do no harm, so it only logs an error.
func (t offsetTable) dropOthers(ctx context.Context, partitions []*progress, topicID func(topic string) string) {
	if len(partitions) == 0 {
		return
	}
	name := t.name.quoted(t.db)
	err := t.db.transactWith(ctx, sessionOptions{independent: true}, func(tx *session) error {
		// A DELETE with this condition would lock the rows of all sinks in MySQL.
		query := "SELECT '', id, connector, topic_id, topic_partition FROM " + name + " WHERE connector = " + t.db.placeholder(1)
		rows, err := readTables(ctx, tx, query, t.connector)
		if err != nil {
			return err
		}
		ids := map[[3]string]string{}
		for _, p := range partitions {
			ids[[3]string{t.connector, topicID(p.Topic), fmt.Sprint(p.Number)}] = p.ID
		}
		var outdated []*progress
		for _, row := range rows {
			id := row.table[0]
			if current := ids[[3]string(row.table[1:])]; current != "" && current != id && validID.MatchString(id) {
				outdated = append(outdated, &progress{note: note{ID: id}})
			}
		}
		if outdated == nil {
			return nil
		}
		_, err = tx.ExecContext(ctx, "DELETE FROM "+name+" WHERE id IN ("+idList(outdated)+")")
		return err
	})
	if err != nil {
		t.db.logger.Info("cannot delete outdated offsets", "table", t.name.String(), "error", err)
	}
}

var errStaleOffsets = errors.New("they have changed since the task has read them, so it reads them again")

// update stores the new positions, if the rows still have the versions that the task knows.
func (t offsetTable) update(ctx context.Context, tx *session, moves []*move) error {
	byID := func(value func(*move) any) string {
		var text strings.Builder
		for _, m := range moves {
			fmt.Fprintf(&text, " WHEN '%s' THEN %v", m.ID, value(m))
		}
		return "CASE id" + text.String() + " END"
	}
	var partitions []*progress
	for _, m := range moves {
		partitions = append(partitions, m.progress)
	}
	name := t.name.quoted(t.db)
	if t.db.name() == mysqlName { // a scan of the small table would lock the rows of other tasks until the COMMIT
		name += " FORCE INDEX (PRIMARY)"
	}
	result, err := tx.ExecContext(ctx, fmt.Sprintf("UPDATE %s SET next_offset = %s, newest_timestamp = %s, rejected_offsets = %s, "+
		"version = version + 1 WHERE id IN (%s) AND version = %s", name,
		byID(func(m *move) any { return m.to.Next }), byID(func(m *move) any { return m.to.Newest }),
		byID(func(m *move) any { return "'" + offsetList(m.to.Rejected) + "'" }),
		idList(partitions), byID(func(m *move) any { return m.version })))
	if err != nil {
		return err
	}
	count, err := result.RowsAffected()
	if err == nil && count != int64(len(moves)) {
		return errStaleOffsets
	}
	return err
}
