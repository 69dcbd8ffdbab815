package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/quota"
)

const keepEndHelp = "end the key with the last of the customer's other keys"

const customerKeyHelp = "the raw API key, or its API key hash; only the hash is sent and stored"

// keyDigest hashes --api-key, so that a raw key never leaves this process.
func keyDigest(key string) (string, error) {
	if key == "" {
		return "", exitError{misuse, errors.New("--api-key: is missing; give the key there or in WEIR_API_KEY")}
	}
	hash, err := directory.ParseKey(directory.BareKey(key))
	if err != nil {
		return "", exitError{misuse, err}
	}
	return hash.String(), nil
}

func (c *cli) generateCustomerKey() *cobra.Command {
	r := &weirv1.AddCustomerKeyRequest{}
	cmd := c.ask("generate ID", "Give a customer a new random API key, and print it once", coordinatorURL, cobra.ExactArgs(1), func(ctx context.Context, c *call, args []string) error {
		key := directory.NewKey()
		r.Id = args[0]
		r.ApiKey = keyhash.Digest(key)

		a, err := c.customers().AddCustomerKey(ctx, r)
		if err != nil {
			return err
		}

		c.printWarnings(a.GetWarnings())
		fmt.Fprintln(c.err, addedKeyText(args[0], a.GetKey(), r.GetKeepEnd())+"; it cannot be shown again")
		if c.output == "json" {
			return c.printJSON(map[string]string{"apiKey": key, "digest": a.GetKey().GetDigest()})
		}
		return c.print(a, []string{key})
	})

	cmd.Example = "  KEY=$(weir customer key generate acme)"
	cmd.Flags().BoolVar(&r.KeepEnd, "keep-end", false, keepEndHelp)
	cmd.Flags().StringVarP(&r.Message, "message", "m", "", reasonHelp)
	return cmd
}

func addedKeyText(id string, key *weirv1.CustomerKey, keepEnd bool) string {
	text := "key " + key.GetDigest() + " belongs to " + id
	if ends := key.GetEnds(); ends != nil {
		text += " until " + when(ends)
	} else if keepEnd {
		text += ", and never ends"
	}
	return text
}

func (c *cli) addCustomerKey() *cobra.Command {
	var key, message string
	var keepEnd bool
	cmd := c.ask("add ID", "Give a customer an API key, or cancel its removal", coordinatorURL, cobra.ExactArgs(1), func(ctx context.Context, c *call, args []string) error {
		digest, err := keyDigest(key)
		if err != nil {
			return err
		}
		a, err := c.customers().AddCustomerKey(ctx, &weirv1.AddCustomerKeyRequest{Id: args[0], ApiKey: digest, KeepEnd: keepEnd, Message: message})
		if err != nil {
			return err
		}
		c.printWarnings(a.GetWarnings())
		return c.print(a, []string{addedKeyText(args[0], a.GetKey(), keepEnd)})
	})
	cmd.Example = "  WEIR_API_KEY=NEW_KEY weir customer key add acme"
	cmd.Flags().BoolVar(&keepEnd, "keep-end", false, keepEndHelp)
	cmd.Flags().StringVar(&key, "api-key", "", customerKeyHelp)
	cmd.Flags().StringVarP(&message, "message", "m", "", reasonHelp)
	return cmd
}

func (c *cli) removeCustomerKey() *cobra.Command {
	var key, message string
	var after time.Duration
	cmd := c.ask("remove ID", "Remove a customer's API key, at once or after a delay", coordinatorURL, cobra.ExactArgs(1), func(ctx context.Context, c *call, args []string) error {
		digest, err := keyDigest(key)
		if err != nil {
			return err
		}
		a, err := c.customers().RemoveCustomerKey(ctx, &weirv1.RemoveCustomerKeyRequest{Id: args[0], ApiKey: digest, AfterMs: after.Milliseconds(), Message: message})
		if err != nil {
			return err
		}
		c.printWarnings(a.GetWarnings())
		if after.Milliseconds() > 0 {
			return c.print(a, []string{"key " + a.GetKey().GetDigest() + " ends at " + when(a.GetKey().GetEnds())})
		}
		return c.print(a, []string{"removed key " + a.GetKey().GetDigest()})
	})
	cmd.Example = "  WEIR_API_KEY=OLD_KEY weir customer key remove acme --after 24h"
	cmd.Flags().StringVar(&key, "api-key", "", customerKeyHelp)
	cmd.Flags().Var(quota.DurationFlag(&after, 0), "after", "keep the key for this long, for example 24h")
	cmd.Flags().StringVarP(&message, "message", "m", "", reasonHelp)
	return cmd
}
