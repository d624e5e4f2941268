// Serves requests, and registers with Spring Cloud Consul, which reports each second.
package program;

import java.util.Map;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

@SpringBootApplication
@RestController
public class Register {
  static String answer;

  @GetMapping("/")
  String answer() {
    return answer;
  }

  public static void main(String[] args) {
    String[] consul = args[0].split(":");
    answer = args[3];
    SpringApplication program = new SpringApplication(Register.class);
    program.setDefaultProperties(Map.of("spring.cloud.consul.host", consul[0], "spring.cloud.consul.port", consul[1],
        "spring.cloud.consul.discovery.heartbeat.enabled", "true", "spring.cloud.consul.discovery.heartbeat.ttl", "8s",
        "spring.cloud.consul.discovery.heartbeat.interval-ratio", "0.125",
        "spring.cloud.consul.discovery.hostname", "127.0.0.1",
        "spring.application.name", args[1], "server.port", args[2], "server.address", "127.0.0.1"));
    program.run();
  }
}
