package main

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/narad-mq/narad/client"
)

func TestAnUnknownVerbIsToldWhatItMayStandFor(t *testing.T) {
	for line, hint := range map[string]string{
		"peek orders":          `Did you mean 'narad topic peek'\?\n`,
		"peek orders --leased": `Did you mean 'narad topic peek'\?\n`,
		"topic replay orders":  `Did you mean 'narad replay'\?\n`,
		"topic craete orders":  `Did you mean 'narad topic create'\?\n`,
		"wait":                 `Did you mean 'narad cluster wait' or 'narad topic wait'\?\n`,
		"nosuchverb":           ``,
	} {
		_, _, said := cli(t, "", strings.Fields(line)...)
		want(t, line, said, `narad: unknown command .*\n`+hint+`Run .*\n`)
	}
}

func TestTopicAlterSaysWhatAFlagWants(t *testing.T) {
	for flags, text := range map[string]string{
		"--visibility 0s":     `--visibility 0: want a duration above zero, such as 30s`,
		"--schema order.json": `--schema: "order.json" is not JSON; for a file say @order.json`,
		"--schema {":          `--schema: argument:1: the JSON ends too early: .*`,
	} {
		_, _, said := cli(t, "", strings.Fields("topic alter orders "+flags)...)
		want(t, flags, said, `narad: `+text+`\nRun .*\n`)
	}
}

func TestErrorTextDropsOnlyTheClientsName(t *testing.T) {
	err := errors.Join(fmt.Errorf("open /var/lib/narad: %w", &client.Error{Status: 404}), client.ErrClosed)
	want(t, "the text", errorText(err), "open /var/lib/narad: 404 Not Found\nclosed")
}
