package convert

import "github.com/gregorhq/gregor/connect"

// LatestSchema returns the schema with which a topic's converter writes under use.latest.version. It returns nil for other converters.
func LatestSchema(c Converter) (*connect.Schema, error) {
	t, ok := c.(*topicConverter)
	if !ok || !t.latest {
		return nil, nil
	}
	e, err := t.newEncoder(nil)
	if err != nil {
		return nil, err
	}
	return e.schema(), nil
}
