package main

import (
	"os"

	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/userfile"
	"github.com/narad-mq/narad/internal/node/node"
)

// Variables that hold secrets. They are not settings, so they are never stored or printed.
const (
	clusterSecretEnv  = "NARAD_CLUSTER_SECRET"
	previousSecretEnv = "NARAD_CLUSTER_SECRET_PREVIOUS"
	adminPasswordEnv  = "NARAD_ADMIN_PASSWORD"
)

const dataDirEnv = "NARAD_DATA_DIR"

// getenv returns a variable without the line ending or byte order mark that an environment file or a
// Kubernetes Secret leaves in it (INP-3). A data directory that exists under the untrimmed name keeps that
// name, so that the node does not start on an empty directory next to its data.
func getenv(name string) string {
	raw := os.Getenv(name)
	trimmed := userfile.TrimValue(raw)
	if name == dataDirEnv && trimmed != raw {
		if _, err := os.Stat(raw); err == nil {
			return raw
		}
	}
	return trimmed
}

// nodeSecrets reads a node's secrets. Cluster secrets are not trimmed: running peers authenticate with exactly
// those bytes, and the stored passwords of remotes are encrypted with them.
func nodeSecrets() node.Secrets {
	return node.Secrets{Cluster: os.Getenv(clusterSecretEnv), PreviousCluster: os.Getenv(previousSecretEnv), AdminPassword: getenv(adminPasswordEnv)}
}

// environmentWarnings describes the variables whose line ending or byte order mark may matter.
// It shows no values.
func environmentWarnings() (warnings []string) {
	const kept = "It is part of the secret, so every node must have exactly the same bytes. " +
		"Removing it changes the secret; for a new cluster, remove it now"
	for _, v := range []struct{ name, effect string }{
		{clusterSecretEnv, kept},
		{previousSecretEnv, "It is part of the secret, which must be exactly the one that was in use"},
		{adminPasswordEnv, "It is not part of the password of a new root user; a root user that an earlier release created with it still needs it"},
		{dataDirEnv, "It is ignored, unless a directory exists that has it in its name"},
	} {
		if raw := os.Getenv(v.name); userfile.TrimValue(raw) != raw {
			warnings = append(warnings, v.name+" has a line ending or a byte order mark. "+v.effect)
		}
	}
	return warnings
}

// otherVariables lists the variables that narad reads but that are not settings.
func otherVariables() []string {
	return append(environment[:], clusterSecretEnv, previousSecretEnv, adminPasswordEnv, configDirEnv, completionTimeoutEnv)
}

// unknownVariables lists the NARAD_* variables that are set but never read.
func unknownVariables() []string { return config.UnknownVariables(os.Environ(), otherVariables()...) }
