The file login.php
