import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.masterreplica.MasterReplica;
import java.util.Set;
import java.util.function.Consumer;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.RedisSentinelClient;

/** Writes keys sequentially. Prints `+NUMBER` for each acknowledged write and `-MESSAGE` for each error. */
class Writer {
  static final String MASTER = System.getenv("MASTER");

  public static void main(String[] clients) throws InterruptedException {
    Consumer<String> set =
        switch (clients[0]) {
          case "jedis" -> jedis();
          case "lettuce" -> lettuce(false);
          default -> lettuce(true);
        };
    for (int number = 0; ; number++) {
      try {
        set.accept(System.getenv("PREFIX") + number);
        System.out.println("+" + number);
      } catch (RuntimeException error) {
        System.out.println("-" + error.toString().lines().findFirst().orElse(""));
      }
      Thread.sleep(50);
    }
  }

  static Stream<HostAndPort> sentinels() {
    return Stream.of(System.getenv("SENTINELS").split(",")).map(HostAndPort::from);
  }

  static Consumer<String> jedis() {
    Set<HostAndPort> sentinels = sentinels().collect(Collectors.toSet());
    var client = RedisSentinelClient.builder().masterName(MASTER).sentinels(sentinels).build();
    return key -> client.set(key, "1");
  }

  static Consumer<String> lettuce(boolean knowsReplicas) {
    var builder = RedisURI.builder().withSentinelMasterId(MASTER);
    sentinels().forEach(each -> builder.withSentinel(each.getHost(), each.getPort()));
    var uri = builder.build();
    var client = RedisClient.create();
    var commands =
        knowsReplicas
            ? MasterReplica.connect(client, StringCodec.UTF8, uri).sync()
            : client.connect(uri).sync();
    return key -> commands.set(key, "1");
  }
}
