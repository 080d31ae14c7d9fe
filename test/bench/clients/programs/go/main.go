// Writes keys sequentially. Prints `+NUMBER` for each acknowledged write and `-MESSAGE` for each error.
package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
)

var master, sentinels, ctx = os.Getenv("MASTER"), strings.Split(os.Getenv("SENTINELS"), ","), context.Background()

func connect(library string) func(key string) error {
	if library == "go-redis" {
		first, _ := strconv.Atoi(os.Args[2])
		client := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: master, SentinelAddrs: []string{sentinels[first]}})
		return func(key string) error { return client.Set(ctx, key, "1", 0).Err() }
	}
	client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: sentinels, Sentinel: rueidis.SentinelOption{MasterSet: master}})
	if err != nil {
		return func(string) error { return err }
	}
	return func(key string) error { return client.Do(ctx, client.B().Set().Key(key).Value("1").Build()).Error() }
}

func main() {
	set := connect(os.Args[1])
	for number := 0; ; number++ {
		if err := set(fmt.Sprintf("%s%d", os.Getenv("PREFIX"), number)); err != nil {
			fmt.Printf("-%s\n", strings.Split(err.Error(), "\n")[0])
		} else {
			fmt.Printf("+%d\n", number)
		}
		time.Sleep(50 * time.Millisecond)
	}
}
