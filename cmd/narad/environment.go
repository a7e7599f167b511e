package main

import (
	"os"

	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/userfile"
	"github.com/narad-mq/narad/internal/node/node"
)

// Variables of secrets. They are no settings: nothing keeps them, and nothing shows them.
const (
	clusterSecretEnv  = "NARAD_CLUSTER_SECRET"
	previousSecretEnv = "NARAD_CLUSTER_SECRET_PREVIOUS"
	adminPasswordEnv  = "NARAD_ADMIN_PASSWORD"
)

const dataDirEnv = "NARAD_DATA_DIR"

// getenv returns a variable without the line ending or byte order mark that an environment file
// or a Kubernetes Secret leaves in it (INP-3). A data directory that exists under the untrimmed
// name keeps that name: the node must not start on an empty one next to its data.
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

// nodeSecrets reads the secrets of a node. Cluster secrets are used byte for byte: running peers
// prove exactly those bytes, and stored passwords of remotes are encrypted under them.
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

// otherVariables are those that are read although they are not settings.
func otherVariables() []string {
	return append(environment[:], clusterSecretEnv, previousSecretEnv, adminPasswordEnv, configDirEnv)
}

// unknownVariables are the NARAD_* ones that nothing reads.
func unknownVariables() []string { return config.UnknownVariables(os.Environ(), otherVariables()...) }
