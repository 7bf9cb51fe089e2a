import org.apache.zookeeper.server.ZooKeeperServer;
import org.apache.zookeeper.server.ServerCnxnFactory;

import java.io.File;
import java.net.InetSocketAddress;

/** A broker from before KRaft and its ZooKeeper in one JVM. Arguments: ZooKeeper's port and directory, server.properties. */
public class WithZooKeeper {
    public static void main(String[] args) throws Exception {
        File directory = new File(args[1]);
        ServerCnxnFactory.createFactory(new InetSocketAddress("127.0.0.1", Integer.parseInt(args[0])), 10)
                .startup(new ZooKeeperServer(directory, directory, 2000));
        kafka.Kafka.main(new String[] {args[2]});
    }
}
