package app

import (
	"crypto/tls"
	"time"

	"github.com/spf13/pflag"

	"github.com/weirhq/weir/lua"
)

// redisConfig is a node's connection to the Redis of its region.
type redisConfig struct {
	Redis                        []string
	RedisUsername, RedisPassword string
	RedisTLS                     bool
	StoreDeadline                time.Duration
}

func (c *redisConfig) register(f *pflag.FlagSet) {
	f.StringSliceVar(&c.Redis, "redis", []string{"127.0.0.1:6379"}, "addresses of the region's Redis, one or some of a cluster")
	f.StringVar(&c.RedisUsername, "redis-username", "", "user of the region's Redis")
	f.StringVar(&c.RedisPassword, "redis-password", "", "password of the region's Redis; better set in the environment")
	f.BoolVar(&c.RedisTLS, "redis-tls", false, "talk to Redis over TLS")
	f.DurationVar(&c.StoreDeadline, "store-deadline", 5*time.Millisecond, "how long a check waits for Redis before its policy's onStoreFailure decides")
}

// storeOptions turns the flags into options for the store.
func (c *redisConfig) storeOptions() (lua.Options, error) {
	options := lua.Options{Addrs: c.Redis, Username: c.RedisUsername, Password: c.RedisPassword, Deadline: c.StoreDeadline}
	if c.RedisTLS {
		options.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	return options, nil
}
