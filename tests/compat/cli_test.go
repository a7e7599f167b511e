package compat

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

var (
	helpSection = regexp.MustCompile(`(?m)^(Aliases|Available Commands|Flags|Global Flags):\n((?:.+\n)+)`)
	helpCommand = regexp.MustCompile(`(?m)^  (\S+)`)
	helpFlag    = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[\w-]+)( \S+)?`)
)

// commands adds a command with its aliases, flags and subcommands, as its help lists them. A
// deprecated command or flag therefore has to stay in the help.
func (s surface) commands(t *testing.T, binary string, path ...string) surface {
	name := strings.Join(slices.Concat([]string{"narad"}, path), " ")
	s["command "+name] = true
	help := run(t, "", slices.Concat([]string{binary}, path, []string{"--help"})...)
	for _, block := range helpSection.FindAllStringSubmatch(help, -1) {
		switch block[1] {
		case "Aliases":
			for alias := range strings.SplitSeq(block[2], ",") {
				s["command "+name[:strings.LastIndex(name, " ")+1]+strings.TrimSpace(alias)] = true
			}
		case "Available Commands":
			for _, m := range helpCommand.FindAllStringSubmatch(block[2], -1) {
				s.commands(t, binary, append(slices.Clone(path), m[1])...)
			}
		default:
			for _, m := range helpFlag.FindAllStringSubmatch(block[2], -1) {
				value := ""
				if m[3] != "" {
					value = " VALUE"
				}
				s["flag "+name+" "+m[2]+value] = true
				if m[1] != "" {
					s["flag "+name+" "+m[1]+" for "+m[2]] = true
				}
			}
		}
	}
	return s
}

func TestCPT2CommandsAndFlags(t *testing.T) {
	testutil.Long(t)
	now := surface{}.commands(t, today(t).binary)
	eachRelease(t, "cli", func(t *testing.T, old build) []string {
		return gone(t, surface{}.commands(t, old.binary), now, 400)
	})
}
