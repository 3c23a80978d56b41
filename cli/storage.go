package cli

// Storage prepares the directories of a broker. A program that runs brokers provides a Storage.
type Storage interface {
	// NewClusterID is a random cluster id.
	NewClusterID() string
	// Directories are those of a configuration file, in order, the one for metadata
	// first.
	Directories(file string) ([]string, error)
	// Format binds the directories of a configuration file to a cluster, and returns
	// those that were not bound before. The cluster begins with the users that scram
	// describes, as SCRAM-SHA-256=[name=alice,password=secret].
	Format(file, clusterID string, ignoreFormatted bool, scram []string) ([]string, error)
}
