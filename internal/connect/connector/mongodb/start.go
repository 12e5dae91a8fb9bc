package mongodb

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/gregorhq/gregor/connect"
)

const (
	startTimeOption = "startup.mode.timestamp.start.at.operation.time"
	// clockTolerance is how far a position may be ahead of a server's clock. That of the replica set can run ahead by a year.
	clockTolerance = 366 * 24 * time.Hour
)

// parseSeconds returns a time in seconds since 1970.
func parseSeconds(text string) (int64, error) {
	if seconds := (connect.Config{"": text}).Int(""); seconds > 0 || text == "0" || text == "" {
		return int64(seconds), nil
	}
	t, err := time.Parse(time.RFC3339, text)
	return t.Unix(), err
}

// checkTime checks only the form, because a stored connector may no longer use its start time.
func checkTime(text string) error {
	_, err := parseSeconds(text)
	return err
}

// startTime returns nil if the configuration has none.
func startTime(config connect.Config) (*bson.Timestamp, error) {
	text := config[startTimeOption]
	seconds, err := parseSeconds(text)
	switch {
	case text == "" || err != nil:
		return nil, err
	case seconds < 0 || seconds > math.MaxUint32:
		return nil, errors.New("MongoDB's times are from 1970 to 2106; a number must count seconds, not milliseconds")
	}
	return &bson.Timestamp{T: uint32(seconds)}, nil
}

func checkSource(_ context.Context, config connect.Config) (map[string]string, error) {
	if _, err := startTime(config); err != nil {
		return map[string]string{startTimeOption: err.Error()}, nil
	}
	return nil, nil
}

// timeOf returns the time of a resume token, which begins with the type of a timestamp, and its value.
func timeOf(token string) (_ bson.Timestamp, ok bool) {
	data, _ := hex.DecodeString(token)
	if len(data) < 9 {
		return bson.Timestamp{}, false
	}
	return bson.Timestamp{T: binary.BigEndian.Uint32(data[1:]), I: binary.BigEndian.Uint32(data[5:])}, true
}

// checkNotAhead rejects a position after which no change would arrive for years, unless the configuration asks for it.
func checkNotAhead(resume bson.Raw, now time.Time, config connect.Config) error {
	token, _ := resume.Lookup("_data").StringValueOK()
	at, _ := timeOf(token)
	position := time.Unix(int64(at.T), 0).UTC()
	start, _ := startTime(config) // an invalid one asks for nothing
	if now.IsZero() || position.Sub(now) < clockTolerance || start != nil && start.T >= at.T {
		return nil
	}
	return fmt.Errorf("the connector's offset is at %s, so no change would arrive; correct %s, and reset the connector's offsets",
		position.Format(time.RFC3339), startTimeOption)
}
