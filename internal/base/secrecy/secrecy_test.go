package secrecy_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirhq/weir/internal/base/secrecy"
)

func TestSecrecyOfNames(t *testing.T) {
	for want, names := range map[secrecy.Level]string{
		secrecy.Credential: "Key,KEY,keys,Token,Secret Key,secretKey,SECRETKEY,secret,Client Secret,access_token,accesstoken,APIToken,api.key,X-Auth-Token," +
			"API tokens,password,Pass word,passwd,PWD,password_hash,passphrase,licence key,LicenseKey,Key 2,key2,Key #2,Key no. 2,2nd key,Key B,old_key,key_prod,Live Token," +
			"Key (production),[Key],Key:,Token for staging,token value,credentials,Authorization,Bearer,JWT,private-key,Customer Key,Secret\u00a0Key",
		secrecy.Doubtful: "partition_key,Stripe key,orgKey,GitHubToken,slacktoken,Gateway Key 2,auth,License",
		secrecy.Plain: "plan,key_account,Key Account Manager,keyAccount,token_limit,Token budget 2,tokens,max_tokens,monthly tokens,max_keys,Number of keys,price per token," +
			"key_id,key count,monkey,Turkey,keyword,secretary,passport,author,auth_method,has_password,password policy,licence type,(,",
	} {
		for name := range strings.SplitSeq(names, ",") {
			assert.Equal(t, want, secrecy.Of(name), name)
		}
	}
}
