package testutil

import "github.com/narad-mq/narad/internal/base/model"

// HeaderAttributes returns the attributes of a message with one header.
func HeaderAttributes(name, value string) model.Attributes {
	hs, err := model.EncodeHeaders([]model.Header{{Name: []byte(name), Value: []byte(value)}})
	if err != nil {
		panic(err)
	}
	return model.Attributes(nil).With(model.TagHeaders, hs)
}
