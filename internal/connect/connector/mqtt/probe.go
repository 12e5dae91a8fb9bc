package mqtt

import (
	"cmp"
	"context"

	"github.com/eclipse/paho.golang/paho"

	"github.com/gregorhq/gregor/connect"
)

const accepted = "the server accepts the login"

func probeSink(ctx context.Context, config connect.Config) (string, error) {
	s, err := newSink(ctx, config)
	if err != nil {
		return "", err
	}
	return accepted, s.Close()
}

// probeSource has a client id of its own, because that of a task would take over the task's session.
func probeSource(ctx context.Context, config connect.Config) (string, error) {
	request := &paho.Connect{ClientID: clientPrefix(config) + "-check", CleanStart: true, Properties: &paho.ConnectProperties{}}
	c, err := login(ctx, config, nil, paho.ClientConfig{}, request)
	if err != nil {
		return "", err
	}
	_ = c.Disconnect(&paho.Disconnect{}) // fails if the connection is already closed
	return accepted, nil
}

// clientPrefix begins the client ids of a source.
func clientPrefix(config connect.Config) string {
	return cmp.Or(config["mqtt.client.id"], "gregor-"+config["name"])
}
