import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import org.apache.catalina.startup.Tomcat;

/** The app of chaos/app-servers.sh. It adds each request's query to the file "runs". */
public class App extends HttpServlet {
    public static void main(String[] args) throws Exception {
        String[] address = args[0].split(":");
        Tomcat tomcat = new Tomcat();
        tomcat.setPort(Integer.parseInt(address[1]));
        tomcat.getConnector().setProperty("address", address[0]);
        tomcat.getConnector().setProperty("connectionTimeout", "20000"); // as in Tomcat's server.xml

        Tomcat.addServlet(tomcat.addContext("", null), "app", new App()).addMapping("/*");
        tomcat.start();
        tomcat.getServer().await();
    }

    @Override
    protected void service(HttpServletRequest request, HttpServletResponse response) throws IOException {
        Files.writeString(Path.of("runs"), request.getQueryString() + "\n", StandardOpenOption.CREATE, StandardOpenOption.APPEND);
        request.getInputStream().readAllBytes();
        response.getWriter().write("ok");
    }
}
