package connecttest

import (
	"fmt"
	"strings"
)

// Restart stops the server, and starts it with further options. They stay until others override them.
func (m *MariaDB) Restart(options ...string) {
	m.t.Helper()
	m.Run("SHUTDOWN")
	Eventually(m.t, func() bool { return !m.process.Running() }, "the database did not stop")
	m.options = append(m.options, options...)
	m.Start()
}

// Replicate makes the server a replica of another one, from the end of that one's binary log. Their ids must differ.
func (m *MariaDB) Replicate(primary *MariaDB) {
	m.t.Helper()
	const sql = "CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = %d, MASTER_USER = 'root', " +
		"MASTER_LOG_FILE = '%s', MASTER_LOG_POS = %s; START SLAVE"
	status, change := "SHOW MASTER STATUS", sql
	if m.client != "mariadb" {
		status = "SHOW BINARY LOG STATUS"
		change = strings.NewReplacer("CHANGE MASTER", "CHANGE REPLICATION SOURCE", "MASTER_", "SOURCE_", "SLAVE", "REPLICA").Replace(sql)
	}
	rows, err := primary.Query(status)
	if err != nil {
		m.t.Fatal(err)
	}
	end := strings.Split(rows[0], "|")
	m.Run(fmt.Sprintf(change, primary.Port, end[0], end[1]))
}
