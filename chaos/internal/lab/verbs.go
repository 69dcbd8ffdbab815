package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirhq/weir/internal/test/harness"
)

// action returns the text to print.
type action func(ctx context.Context, args []string) (string, error)

type verb struct {
	// usage names the arguments. Brackets mark an optional one, and dots one that repeats.
	usage string
	do    action
}

type verbs map[string]verb

func allVerbs(group *harness.Group, weir string) verbs {
	s, r := servers{group, weir}, newRegions(group)
	return verbs{
		"port":          {"", s.port},
		"run":           {"NAME COMMAND...", s.run},
		"ready":         {"NAME URL", s.ready},
		"redis":         {"NAME", s.redis},
		"redis-cluster": {"NAME", s.redisCluster},
		"node":          {"NAME REDIS FLAG...", s.node},
		"pid":           {"NAME...", s.pid},
		"running":       {"", s.running},
		"limit-cpu":     {"NAME CORES", s.limitCPU},
		"logs":          {"", s.logs},

		"start":  {"NAME...", s.start},
		"kill":   {"NAME...", s.atOnce((*harness.Process).Kill)},
		"stop":   {"NAME...", s.atOnce((*harness.Process).Stop)},
		"pause":  {"NAME...", s.atOnce((*harness.Process).Pause)},
		"resume": {"NAME...", s.atOnce((*harness.Process).Resume)},

		"namespaces":    {"", r.useNamespaces},
		"up":            {"WEIR MODE CREDENTIALS", r.up},
		"await-nodes":   {"", r.awaitNodes},
		"upgrade":       {"WEIR MODE", r.upgrade},
		"of":            {"REGION [ZONE]", r.list},
		"address":       {"NAME...", r.address},
		"restore-redis": {"REGION", r.restoreRedis},
		"redis-cli":     {"NAME COMMAND...", r.redisCommand},
		"cut":           {"REGION OTHER...", r.cut(harness.Host.DropFrom, harness.Host.DropTo)},
		"cut-inbound":   {"REGION OTHER...", r.cut(harness.Host.DropFrom)},
		"heal":          {"REGION", r.heal},
	}
}

func (all verbs) execute(ctx context.Context, r request) (string, error) {
	v, found := all[r.Verb]
	if !found {
		return "", fmt.Errorf("unknown verb; use one of %v", slices.Sorted(maps.Keys(all)))
	}
	named := len(strings.Fields(v.usage))
	if len(r.Args) < named-strings.Count(v.usage, "[") || len(r.Args) > named && !strings.HasSuffix(v.usage, "...") {
		return "", fmt.Errorf("usage: lab %s %s", r.Verb, v.usage)
	}
	return v.do(ctx, r.Args)
}
