// Checks one request with a client that OpenAPI Generator wrote. See docs/guides/other-languages.md.

import java.util.Map;
import org.openapitools.client.ApiClient;
import org.openapitools.client.api.LimiterServiceApi;
import org.openapitools.client.model.CheckRequest;
import org.springframework.http.client.JdkClientHttpRequestFactory;

public class Limits {
  public static void main(String[] args) {
    var transport = new JdkClientHttpRequestFactory();
    transport.setReadTimeout(800);
    var client = new ApiClient(ApiClient.buildRestClientBuilder().requestFactory(transport).build());
    var limiter = new LimiterServiceApi(client.setBasePath("http://localhost:8081")); // create once, and share

    var request = new CheckRequest().attributes(Map.of("route", "GET /reports", "apiKey", "java"));
    var answer = limiter.check(request, 700); // Connect-Timeout-Ms
    System.out.println(answer.getAllowed());
    answer.getHeaders().forEach(h -> System.out.println(h.getName() + ": " + h.getValue()));
  }
}
