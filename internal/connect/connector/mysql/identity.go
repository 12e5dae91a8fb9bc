package mysql

// A file name and a position mean something only in the log of one server. They can happen to be valid in another's, and the
// connector would then skip or repeat changes without an error. So a position without GTIDs names its server.

import (
	"errors"
	"fmt"
	"strings"

	"github.com/go-mysql-org/go-mysql/client"

	"github.com/gregorhq/gregor/internal/connect/host"
)

const (
	ownerField = host.PrivateField + "server"
	// acceptOption names one server, so that the check still holds at the next failover.
	acceptOption = "offset.accept.server"
)

var errOtherServer = errors.New("another server has taken the database's address")

// identityQuery returns the query for a server's identity. MariaDB has no UUID.
func (c *catalog) identityQuery() string {
	if c.mariadb {
		return "SELECT CONCAT(@@GLOBAL.server_id) LIMIT 1"
	}
	return "SELECT @@GLOBAL.server_uuid LIMIT 1"
}

// identify asks on the log's own connection whose log it is, because other connections can lead to another server.
func (s *stream) identify(conn *client.Conn) error {
	result, err := conn.Execute(s.source.catalog.identityQuery())
	if err != nil {
		return err
	}
	defer result.Close()
	owner, err := result.GetString(0, 0)
	s.now.owner = strings.Clone(owner) // the result's memory is used again
	s.reached.owner = s.now.owner
	return err
}

// checkOwner refuses a position in another server's log. One from Debezium or from an earlier release adopts this server.
func (s *stream) checkOwner(from place) error {
	isAccepted := strings.EqualFold(strings.TrimSpace(s.source.config[acceptOption]), s.now.owner)
	if from.owner == "" || from.owner == s.now.owner || isAccepted {
		return nil
	}
	return fmt.Errorf("%w: the position %s:%d has no GTIDs and belongs to the server %s, but %s is %s; "+
		"reset the connector's offsets to copy all rows again, and turn on GTIDs first so that it can follow the next failover; "+
		"if this server has the very same log files, set %s=%[6]s",
		errOtherServer, from.file, from.begin, from.owner, s.source.address(), s.now.owner, acceptOption)
}
